/**
 * This module writes the receipt file of `produce --receipts`, and reads it for `verify
 * --receipts`.
 */

import { fileSystem } from "../../base/platform/deno_file_system.ts";
import { displayText, utf8 } from "../../base/encoding/bytes.ts";
import type { Timer } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { textChunks } from "../../base/text/text_encoding.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { lineContent, readLineBatches } from "../../terminal/lines.ts";
import { attempt } from "../../terminal/system_errors.ts";
import { Receipts } from "./receipts.ts";

/** Receipts are batched for this long before they are written. */
const BATCH_DELAY_MS = 100;

export class ReceiptFile {
  private readonly file: Deno.FsFile;
  private lines: string[] = [];
  private timer: Timer | null = null;

  constructor(private readonly path: string, private readonly onFailed: (error: unknown) => void) {
    this.file = attempt("usage", `write receipts in ${path}`, () => {
      return Deno.openSync(path, { append: true, create: true });
    });
  }

  add(line: string): void {
    this.lines.push(line);
    this.timer ??= systemClock.after(BATCH_DELAY_MS, () => this.write());
  }

  private write(): void {
    this.timer?.cancel();
    this.timer = null;
    const bytes = utf8(this.lines.join(""));
    this.lines = [];
    try {
      attempt("disk_failed", `write receipts in ${this.path}`, () => {
        for (let at = 0; at < bytes.length;) at += this.file.writeSync(bytes.subarray(at));
      });
    } catch (thrown) {
      this.onFailed(thrown);
    }
  }

  /** Writes and syncs all remaining receipts, and closes the file. */
  close(): void {
    this.write();
    attempt(
      "disk_failed",
      `write receipts in ${this.path}`,
      () => fileSystem.sync(this.file, "Keep the receipts on a local disk"),
    );
    this.file.close();
  }
}

export async function readReceipts(path: string): Promise<Receipts> {
  const receipts = new Receipts();
  const file = attempt("usage", `read receipts in ${path}`, () => Deno.openSync(path));
  for await (const lines of readLineBatches(textChunks(file.readable), limits.recordBytes)) {
    for (const line of lines) receipts.add(displayText(lineContent(line)));
  }
  if (!receipts.isEmpty) return receipts;
  const reason =
    "it has no receipt, so nothing can be checked. Write it with trilog produce --receipts";
  throw new TrilogError("invalid_argument", `Cannot verify ${path}: ${reason}`);
}
