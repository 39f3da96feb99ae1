/**
 * MACHINE. This module remembers which topics have changed lately, so that a response can leave out
 * what its reader has. It is not stored, and no command reads it.
 */

/** A reader that is further behind than this many changes may have to read all topics again. */
const KEPT_CHANGES = 1_024;

export class TopicChanges {
  /** The oldest change comes first. */
  private changes: { readonly name: string; readonly version: number }[] = [];
  /** The lowest metadata version of which all changes are known. Version 0 means no metadata. */
  private firstVersion = 1;

  record(name: string, version: number): void {
    if (this.changes.at(-1)?.name === name) this.changes.pop();
    this.changes.push({ name, version });
    if (this.changes.length < 2 * KEPT_CHANGES) return;
    const dropped = this.changes.splice(0, KEPT_CHANGES);
    this.firstVersion = Math.max(this.firstVersion, dropped.at(-1)!.version + 1);
  }

  /** Makes the readers of this version and of earlier ones read all topics again. */
  forgetThrough(version: number): void {
    this.changes = [];
    this.firstVersion = version + 1;
  }

  /**
   * Returns the topics that were created, changed or deleted, or null if they are unknown. The
   * changes in `version` itself count, because not every change raises the version.
   */
  since(version: number): string[] | null {
    if (version < this.firstVersion) return null;
    const first = this.changes.findLastIndex((change) => change.version < version) + 1;
    return [...new Set(this.changes.slice(first).map(({ name }) => name))];
  }
}
