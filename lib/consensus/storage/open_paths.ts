/** Open files by path, so that a change of one name does not look at thousands of files. */

export class OpenPaths<File extends { path: string }> {
  private readonly files = new Set<File>();
  /** By the path of each file and of every directory above it. */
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

  /** Gives a file that is `from` or lies below it its path after a rename. */
  move(file: File, from: string, to: string): void {
    this.delete(file);
    file.path = to + file.path.slice(from.length);
    this.add(file);
  }

  /** The files with this path, and those below it. */
  under(path: string): File[] {
    return [...this.byPath.get(path) ?? []];
  }
}

function* pathsTo(path: string): Generator<string, void, void> {
  for (let end = path.length; end > 0; end = path.lastIndexOf("/", end - 1)) {
    yield path.slice(0, end);
  }
}
