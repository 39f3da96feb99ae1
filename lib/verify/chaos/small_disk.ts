/**
 * This module provides a small in-memory file system that can be filled by writing a ballast file
 * next to the data.
 */

import { join } from "@std/path";
import { SYSTEM_HAS } from "../../base/platform/capabilities.ts";

const SIZE = "96m";

export class SmallDisk {
  private constructor(readonly directory: string) {}

  /**
   * Mounts the file system at `directory`, which must exist. If that is not possible, it returns
   * the reason.
   */
  static async mount(directory: string, size = SIZE): Promise<SmallDisk | string> {
    if (!SYSTEM_HAS.tmpfs) return "the small file system needs Linux";
    const args = ["-t", "tmpfs", "-o", `size=${size}`, "tmpfs", directory];
    const failure = await run("mount", args);
    return failure === null ? new SmallDisk(directory) : `cannot mount: ${failure}`;
  }

  /** Uses up all free space. */
  fill(): void {
    using ballast = Deno.openSync(this.ballast, { create: true, append: true });
    for (const sizeBytes of [1024 * 1024, 4096]) {
      const part = new Uint8Array(sizeBytes);
      while (tryWrite(ballast, part));
    }
  }

  /** Uses up all free space but `freeBytes`. */
  fillExcept(freeBytes: number): void {
    this.fill();
    Deno.truncateSync(this.ballast, Math.max(0, Deno.statSync(this.ballast).size - freeBytes));
  }

  /** Frees the space that `fill` used. */
  free(): void {
    Deno.removeSync(this.ballast);
  }

  async unmount(): Promise<void> {
    const failure = await run("umount", [this.directory]);
    if (failure !== null) throw new Error(`cannot unmount ${this.directory}: ${failure}`);
  }

  private get ballast(): string {
    return join(this.directory, "ballast");
  }
}

/** Writes `part` and returns whether at least one byte fitted on the disk. */
function tryWrite(file: Deno.FsFile, part: Uint8Array): boolean {
  try {
    return file.writeSync(part) > 0;
  } catch (thrown) {
    if ((thrown as { code?: string }).code === "ENOSPC") return false;
    throw thrown;
  }
}

/** Runs a command. Returns null on success, and otherwise the reason for the failure. */
async function run(command: string, args: readonly string[]): Promise<string | null> {
  try {
    const { success, stderr } = await new Deno.Command(command, { args: [...args] }).output();
    return success ? null : new TextDecoder().decode(stderr).trim();
  } catch (thrown) {
    if (thrown instanceof Deno.errors.NotFound) return `the command ${command} was not found`;
    if (thrown instanceof Deno.errors.NotCapable) {
      return `the trilog binary is not permitted to run ${command}`;
    }
    throw thrown;
  }
}
