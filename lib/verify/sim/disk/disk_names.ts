/**
 * This module simulates the directories of a disk, both as the running system sees them and as they
 * are stored on the medium. A creation, rename or removal is durable once its directory has been
 * synced. Until then, a power loss may undo it, either together with all later changes (as in a
 * journaling file system) or individually.
 */

import type { Prng } from "../../../base/prng.ts";
import { FileContent } from "./disk_file.ts";

export type Node = Directory | FileContent;

/** An update that points a name at a node, or removes the name if `node` is null. */
interface NameUpdate {
  readonly directory: Directory;
  readonly name: string;
  readonly node: Node | null;
}

/** Updates that are kept or lost together. */
type Change = NameUpdate[];

export class Directory {
  visible = new Map<string, Node>();
  durable = new Map<string, Node>();
}

/** Splits a path into its components. The root has none. */
export function partsOf(path: string): string[] {
  return path.split("/").filter((part) => part !== "" && part !== ".");
}

export class DirectoryTree {
  root = new Directory();
  private pending: Change[] = [];

  find(path: string): Node | null {
    return this.walk(partsOf(path));
  }

  private walk(parts: readonly string[]): Node | null {
    let node: Node = this.root;
    for (const part of parts) {
      const next: Node | undefined = node instanceof Directory ? node.visible.get(part) : undefined;
      if (next === undefined) return null;
      node = next;
    }
    return node;
  }

  /**
   * Returns the directory that contains (or would contain) `path`, and the last component. Returns
   * null if that directory does not exist.
   */
  locate(path: string): { directory: Directory; name: string } | null {
    const parts = partsOf(path);
    const name = parts.pop();
    const directory = this.walk(parts);
    if (name === undefined || !(directory instanceof Directory)) return null;
    return { directory, name };
  }

  /**
   * Applies updates. They are visible immediately, and reach the medium either all together or not
   * at all.
   */
  change(updates: Change): void {
    for (const { directory, name, node } of updates) {
      if (node === null) directory.visible.delete(name);
      else directory.visible.set(name, node);
    }
    this.pending.push([...updates]);
  }

  /** Returns the updates that are pending now, for a sync that begins now and ends later. */
  mark(): ReadonlySet<NameUpdate> {
    return new Set(this.pending.flat());
  }

  /** Makes the pending updates in `directory` durable, or only those that `mark` contains. */
  makeDurable(directory: Directory, mark?: ReadonlySet<NameUpdate>): void {
    const isSynced = (update: NameUpdate) =>
      update.directory === directory && (mark?.has(update) ?? true);
    for (const change of this.pending) {
      for (const update of change.filter(isSynced)) {
        persist(update);
        change.splice(change.indexOf(update), 1);
      }
    }
    this.pending = this.pending.filter((change) => change.length > 0);
  }

  /** Makes all names and all file contents durable. */
  makeAllDurable(): void {
    for (const change of this.pending.splice(0)) change.forEach(persist);
    for (const { file } of this.files()) file.makeDurable(file.mark());
  }

  /**
   * Simulates a power loss. Pending changes of names are kept or lost, and then each file loses
   * power independently. If `random` is null, all pending changes are lost.
   */
  losePower(random: Prng | null): void {
    const pending = this.pending;
    this.pending = [];
    if (random !== null) persistSome(pending, random);
    forEachDirectory(this.root, (directory) => {
      directory.visible = new Map(directory.durable);
      for (const node of directory.visible.values()) {
        if (node instanceof FileContent) node.losePower(random);
      }
    });
  }

  /** Returns the total size of all visible files. */
  sizeBytes(): number {
    let sum = 0;
    forEachDirectory(this.root, ({ visible }) => {
      for (const node of visible.values()) if (node instanceof FileContent) sum += node.size;
    });
    return sum;
  }

  /** Returns every visible file with its path, sorted by path. */
  files(): { path: string; file: FileContent }[] {
    const found: { path: string; file: FileContent }[] = [];
    const walk = (directory: Directory, prefix: string) => {
      for (const name of [...directory.visible.keys()].sort()) {
        const node = directory.visible.get(name) as Node;
        if (node instanceof Directory) walk(node, `${prefix}${name}/`);
        else found.push({ path: prefix + name, file: node });
      }
    };
    walk(this.root, "");
    return found;
  }
}

/**
 * Persists some of the pending changes, either a prefix of them, as a journal would, or a random
 * subset.
 */
function persistSome(pending: readonly Change[], random: Prng): void {
  const asJournal = random.chance(0.5);
  const prefixLength = random.between(0, pending.length);
  pending.forEach((change, at) => {
    if (asJournal ? at < prefixLength : random.chance(0.5)) change.forEach(persist);
  });
}

function persist({ directory, name, node }: NameUpdate): void {
  if (node === null) directory.durable.delete(name);
  else directory.durable.set(name, node);
}

function forEachDirectory(directory: Directory, visit: (directory: Directory) => void): void {
  visit(directory);
  for (const node of directory.visible.values()) {
    if (node instanceof Directory) forEachDirectory(node, visit);
  }
}

/** Copies the durable contents of a directory, so that the disk can be rolled back later. */
export function copyDurable(node: Directory): Directory {
  const copy = new Directory();
  for (const [name, child] of node.durable) {
    const childCopy = child instanceof Directory
      ? copyDurable(child)
      : new FileContent(child.durableBytes());
    copy.durable.set(name, childCopy);
    copy.visible.set(name, childCopy);
  }
  return copy;
}
