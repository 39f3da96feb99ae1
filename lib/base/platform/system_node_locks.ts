/**
 * This module takes kernel locks on files under Node.js, which has no call for that. They conflict
 * with Deno's locks, so they also keep out `trilog recover`.
 */

import { spawnSync } from "node:child_process";
import { closeSync, constants, openSync } from "node:fs";
import process from "node:process";
import {
  blockThread,
  hasCode,
  LOCK_ATTEMPTS,
  LOCK_RETRY_MS,
  PRIVATE_FILE,
} from "./runtime_files.ts";

/** Node.js passes these flags on, but does not name them. The second is libuv's. */
const O_EXLOCK = 0x20;
const UV_FS_O_EXLOCK = 0x1000_0000;

/** Returns a descriptor that holds the lock until it is closed, or null if the file is locked. */
export function openLocked(path: string): number | null {
  if (process.platform === "win32") return openUnshared(path);
  if (["darwin", "freebsd", "netbsd", "openbsd"].includes(process.platform)) {
    return openUnless("EAGAIN", path, O_EXLOCK | constants.O_NONBLOCK);
  }
  const descriptor = open(path, 0);
  let isLocked = false;
  try {
    isLocked = runFlock(descriptor);
  } finally {
    if (!isLocked) closeSync(descriptor);
  }
  return isLocked ? descriptor : null;
}

function open(path: string, flags: number): number {
  return openSync(path, constants.O_RDWR | constants.O_CREAT | flags, PRIVATE_FILE);
}

function openUnless(code: string, path: string, flags: number): number | null {
  try {
    return open(path, flags);
  } catch (thrown) {
    if (hasCode(thrown, [code])) return null;
    throw thrown;
  }
}

function openUnshared(path: string): number | null {
  for (let attempt = 0;; attempt += 1) {
    const descriptor = openUnless("EBUSY", path, UV_FS_O_EXLOCK);
    if (descriptor !== null || attempt === LOCK_ATTEMPTS) return descriptor;
    blockThread(LOCK_RETRY_MS);
  }
}

/** The child locks the open file that it shares with this process, so the lock outlives the child. */
function runFlock(descriptor: number): boolean {
  const { error, status, signal, stderr } = spawnSync("flock", ["-xn", "3"], {
    stdio: ["ignore", "ignore", "pipe", descriptor],
    encoding: "utf8",
  });
  if (hasCode(error, ["ENOENT"])) {
    throw new Error("Node.js needs the program flock on the PATH. Install util-linux or BusyBox");
  }
  if (error !== undefined) throw error;
  if (status === 0) return true;
  // BusyBox has the status 1 for every failure, but is silent only about a conflict.
  if (status === 1 && !stderr.includes("flock:")) return false;
  throw new Error(stderr.trim() || `flock ended with ${signal ?? status}`);
}
