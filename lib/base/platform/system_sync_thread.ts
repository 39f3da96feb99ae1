/**
 * This module syncs files on a thread of its own under Node.js. The runtime's pool has four threads,
 * which the application can occupy for seconds, for example by hashing passwords.
 */

import { once } from "node:events";
import { Worker } from "node:worker_threads";

/** The program is text so that it survives bundlers. A cloned error would lose its `code`. */
const PROGRAM = `
const { fsyncSync, fdatasyncSync } = require("node:fs");
const { parentPort } = require("node:worker_threads");
parentPort.on("message", (request) => {
  if (request === null) return parentPort.close();
  try {
    (request[1] ? fsyncSync : fdatasyncSync)(request[0]);
    parentPort.postMessage(null);
  } catch ({ code, message }) {
    parentPort.postMessage({ code, message });
  }
});`;

type Failure = { readonly code: string; readonly message: string };

export class SyncThread {
  /** The thread gets none of the application's preloaded modules, and none of its streams. */
  private readonly worker = new Worker(PROGRAM, {
    eval: true,
    execArgv: [],
    env: {},
    stdout: true,
    stderr: true,
  });
  /** The thread answers in the order of the requests. */
  private readonly waiting: PromiseWithResolvers<void>[] = [];
  private readonly exited = Promise.withResolvers<void>();
  private endReason: unknown = null;

  private constructor() {
    this.worker.on("message", (failure: Failure | null) => {
      const { resolve, reject } = this.waiting.shift()!;
      if (failure === null) resolve();
      else reject(Object.assign(new Error(failure.message), failure));
    });
    this.worker.on("error", (error) => this.endReason = error);
    this.worker.on("exit", () => {
      this.endReason ??= new Error("the thread for syncs has ended");
      for (const { reject } of this.waiting.splice(0)) reject(this.endReason);
      this.exited.resolve();
    });
  }

  /** The thread keeps the process alive until it is closed. */
  static async start(): Promise<SyncThread> {
    const thread = new SyncThread();
    await once(thread.worker, "online");
    return thread;
  }

  /** The descriptor must stay open until the promise has settled. */
  sync(descriptor: number, withMetadata: boolean): Promise<void> {
    if (this.endReason !== null) return Promise.reject(this.endReason);
    const outcome = Promise.withResolvers<void>();
    this.waiting.push(outcome);
    this.worker.postMessage([descriptor, withMetadata]);
    return outcome.promise;
  }

  /** Ends the thread after the syncs that were already requested. */
  close(): Promise<void> {
    if (this.endReason === null) this.worker.postMessage(null);
    this.endReason ??= new Error("the disk is closed");
    return this.exited.promise;
  }
}
