/** This module indexes open files by path, so that a rename need not scan thousands of files. */

export class OpenPaths<File extends { path: string }> {
  private readonly files = new Set<File>();
  /** The files, keyed by their own path and by that of every ancestor directory. */
  private readonly byPath = new Map<string, Set<File>>();

  get size(): number {
    return this.files.size;
  }

  add(file: File): void {
    this.files.add(file);
    for (const path of pathsTo(file.path)) {
      const files = this.byPath.get(path);
      if (files === undefined) this.byPath.set(path, new Set([file]));
      else files.add(file);
    }
  }

  delete(file: File): void {
    if (!this.files.delete(file)) return;
    for (const path of pathsTo(file.path)) {
      const files = this.byPath.get(path)!;
      files.delete(file);
      if (files.size === 0) this.byPath.delete(path);
    }
  }

  /** Updates the path of a file at or below `from` after a rename. */
  move(file: File, from: string, to: string): void {
    this.delete(file);
    file.path = to + file.path.slice(from.length);
    this.add(file);
  }

  /** Returns the files at or below this path. */
  under(path: string): File[] {
    return [...this.byPath.get(path) ?? []];
  }
}

function* pathsTo(path: string): Generator<string, void, void> {
  for (let end = path.length; end > 0; end = path.lastIndexOf("/", end - 1)) {
    yield path.slice(0, end);
  }
}
