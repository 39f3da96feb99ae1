/** This module keeps a backup file in memory, in its real format. */

import { concatBytes } from "../../../../base/encoding/bytes.ts";
import { FIRST_LEVEL } from "../../../../base/levels.ts";
import {
  type BackupOutput,
  encodePart,
  encodePreamble,
  levelFor,
  type Part,
} from "../../../../cli/backup/backup_file.ts";

export class BackupInMemory implements BackupOutput {
  private level: number = FIRST_LEVEL;
  private readonly chunks: Uint8Array[] = [];

  add(part: Part): void {
    this.level = Math.max(this.level, levelFor(part));
    this.chunks.push(encodePart(part));
  }

  get position(): number {
    return this.chunks.length;
  }

  truncate(position: number): void {
    this.chunks.length = position;
  }

  completeTemporaryFile(): this {
    return this;
  }

  finish(): void {}

  open(): { readSync(into: Uint8Array): number | null } & Disposable {
    let rest = concatBytes([encodePreamble(this.level), ...this.chunks]);
    const readSync = (into: Uint8Array) => {
      const part = rest.subarray(0, into.length);
      into.set(part);
      rest = rest.subarray(part.length);
      return part.length || null;
    };
    return { readSync, [Symbol.dispose]() {} };
  }

  toString(): string {
    return "cluster.backup";
  }
}
