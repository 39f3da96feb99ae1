/**
 * This module gives a simulated disk the rules of NTFS for open files, and a virus scanner.
 *
 * - The process's own files may be renamed, replaced and removed while they are open, because Deno
 *   opens them with FILE_SHARE_DELETE.
 * - A directory cannot be renamed while any file below it is open or is being synced, or over
 *   another directory.
 * - The scanner opens a file that was closed after a write, and does not share it for deletion.
 *   Until it lets go, the file cannot be renamed, replaced or removed. A removal of its directory
 *   takes the other files and fails.
 * - A locked file cannot be read or written through another handle.
 */

import type { Prng } from "../../../base/prng.ts";
import type { FileContent } from "./disk_file.ts";
import { Directory, type Node } from "./disk_names.ts";

export interface Scanner {
  /** The share of written files that it opens. */
  readonly chance: number;
  /** The minimum and maximum time for which it holds a file. */
  readonly holdMs: readonly [number, number];
}

export class WindowsRules {
  private handles = new Map<FileContent, number>();
  private readonly scannedUntilMs = new WeakMap<FileContent, number>();

  constructor(private readonly random: Prng, public scanner: Scanner) {}

  /** Records an open handle, and returns the function that closes it. */
  hold(file: FileContent): () => void {
    const { handles } = this;
    handles.set(file, (handles.get(file) ?? 0) + 1);
    return () => {
      const count = handles.get(file)! - 1;
      if (count === 0) handles.delete(file);
      else handles.set(file, count);
    };
  }

  /** The handles of a process end with it, but those of the scanner do not. */
  endProcess(): void {
    this.handles = new Map();
  }

  closedAfterWrite(file: FileContent, nowMs: number): void {
    const { chance, holdMs } = this.scanner;
    if (!this.random.chance(chance)) return;
    this.scannedUntilMs.set(file, nowMs + this.random.between(...holdMs));
  }

  /** Whether the scanner has this file open, or a file below this directory. */
  isScanned(node: Node, nowMs: number): boolean {
    return filesOf(node).some((file) => (this.scannedUntilMs.get(file) ?? 0) > nowMs);
  }

  /** Returns what prevents a rename, or null. `target` is what has the new name now. */
  obstacleToRename(source: Node, target: Node | null, nowMs: number): "own" | "scanner" | null {
    const hasOpenFile = source instanceof Directory &&
      filesOf(source).some((file) => this.handles.has(file));
    // A simulated power loss can leave a moved directory under both names, which NTFS never does.
    if (hasOpenFile || (target instanceof Directory && target !== source)) return "own";
    const isScanned = [source, target].some((node) => node && this.isScanned(node, nowMs));
    return isScanned ? "scanner" : null;
  }
}

function filesOf(node: Node): FileContent[] {
  return node instanceof Directory ? [...node.visible.values()].flatMap(filesOf) : [node];
}
