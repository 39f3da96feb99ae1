/**
 * This module connects the lists of a partition that grow with its batches to the history files of
 * its replica. It chooses the items to move, and rebuilds damaged files. See DESIGN.md.
 */

import { assert } from "../../base/assert.ts";
import { toTrilogError } from "../../base/errors.ts";
import { HISTORY_FILES_LEVEL } from "../../base/stored_levels.ts";
import type {
  HistoryMove,
  HistoryMoves,
  StateHistory,
} from "../../consensus/multiraft/state_machine.ts";
import type { HistoryFile, HistorySource } from "../../base/encoding/history_references.ts";
import { HistoryError } from "./history_error.ts";
import type { PagedList } from "./paged_list.ts";
import { encodeSpan, type Span } from "./pages.ts";

type List = PagedList<unknown>;

export interface HistoryOwner {
  /** The smallest number of items that is worth a file. */
  readonly minItems: number;
  lists(): readonly List[];
  /** Returns for each list a key below which its items concern only the entries up to `index`. */
  keysAfter(index: number): readonly number[];
  /** Returns the lists of a stored state. */
  listsIn(snapshot: Uint8Array): readonly List[];
}

/** The largest file has this multiple of `minItems`, which exceeds what one segment usually adds. */
const MAX_FILE_FACTOR = 32;
const MAX_PAGE_ITEMS = 64;

export class PartitionHistory implements StateHistory {
  files: HistorySource | null = null;

  constructor(private readonly owner: HistoryOwner) {}

  attach(files: HistorySource): void {
    this.files = files;
  }

  /** Lets the lists read their files. Call it whenever they have been replaced. */
  connect(): void {
    for (const [number, list] of this.owner.lists().entries()) {
      list.read = (span, offset, length) => this.read(number, span, offset, length);
    }
  }

  get references(): HistoryFile[] {
    return this.owner.lists().flatMap(({ spans }) => spans.map(({ file }) => file));
  }

  get lowestFileIndex(): number {
    return Math.min(...this.owner.lists().map(({ spans }) => spans[0]?.file.index ?? Infinity));
  }

  verify({ index, checksum, size }: HistoryFile): void {
    for (const list of this.owner.lists()) {
      const span = list.spans.find(({ file }) =>
        file.index === index && file.checksum === checksum
      );
      if (span !== undefined) list.read(span, 0, size);
    }
  }

  movesAt(index: number): HistoryMoves {
    const { owner } = this;
    // A salvaged state knows later entries, whose files would outlive this checkpoint.
    const keys = owner.keysAfter(index);
    const limits = owner.lists().map((list, number) => {
      const lastKey = list.last === undefined ? 0 : list.kind.boundsOf(list.last).key;
      return { list, end: list.searchTail(({ key }) => key >= Math.min(lastKey, keys[number])) };
    });
    const pending = () => limits.find(({ list, end }) => end - list.tailStart >= owner.minItems);
    return {
      isPending: () => pending() !== undefined,
      next: (level) => {
        const limit = level >= HISTORY_FILES_LEVEL ? pending() : undefined;
        return limit === undefined ? null : this.moveOf(limit.list, limit.end, index);
      },
    };
  }

  private moveOf(list: List, end: number, index: number): HistoryMove {
    const { minItems } = this.owner;
    const { kind, tailStart: start } = list;
    const last = kind.boundsOf(list.at(Math.min(end, start + MAX_FILE_FACTOR * minItems) - 1));
    // A rebuild finds the end of the file by its key, so equal keys stay together.
    const to = list.searchTail(({ key }) => key > last.key);
    const pageItems = Math.min(MAX_PAGE_ITEMS, minItems + 1);
    const { span, content } = encodeSpan(kind, list.slice(start, to), { index, start, pageItems });
    return { file: span.file, content, isPartial: to < end, finish: () => list.release(span) };
  }

  private read(number: number, span: Span, offset: number, length: number): Uint8Array {
    const { files } = this;
    assert(files !== null, "a state that refers to history files has been given them");
    try {
      try {
        return files.read(span.file, offset, length);
      } catch (thrown) {
        if (toTrilogError(thrown).code !== "corrupt") throw thrown;
        const content = this.rebuild(files, number, span);
        if (content === null) throw thrown;
        files.repair(span.file, content);
        return content.slice(offset, offset + length);
      }
    } catch (thrown) {
      throw new HistoryError(toTrilogError(thrown));
    }
  }

  private rebuild(files: HistorySource, number: number, span: Span): Uint8Array | null {
    using origin = files.openOrigin(span.file);
    if (origin === null) return null;
    const list = this.owner.listsIn(origin.read(0, origin.size))[number];
    const to = list.searchTail(({ key }) => key > span.bounds.key);
    if (to - span.count < list.tailStart) return null;
    const { index, checksum } = span.file;
    const rebuilt = encodeSpan(list.kind, list.slice(to - span.count, to), { ...span, index });
    return rebuilt.span.file.checksum === checksum ? rebuilt.content : null;
  }

  /**
   * Reads all files for a salvage, and resolves to whether the state is usable. It is usable without
   * a file that describes only entries before `firstIndex`, which are gone in any case.
   */
  async salvage(firstIndex: number, yieldNow: () => Promise<void>): Promise<boolean> {
    for (const list of this.owner.lists()) {
      for (const span of list.spans.toReversed()) {
        await yieldNow();
        try {
          list.read(span, 0, span.file.size);
        } catch (thrown) {
          if (toTrilogError(thrown).code !== "corrupt") throw thrown;
          if (span.file.index >= firstIndex) return false;
          list.dropBefore(span.start + span.count);
          break;
        }
      }
    }
    return true;
  }
}
