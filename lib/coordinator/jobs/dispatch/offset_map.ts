/**
 * PURE. This module maps offsets to values. Neighbouring offsets share a page, so a run of
 * consecutive offsets costs one hash lookup for each page instead of one for each offset.
 */

/** Pages are small, because a scattered offset takes a whole page. */
const PAGE_SLOTS = 8;

type Page<T> = (T | undefined)[];

export class OffsetMap<T> {
  private readonly pages = new Map<number, Page<T>>();
  /** The number of the page that was looked up last, and that page if it exists. */
  private lastNumber = -1;
  private lastPage: Page<T> | undefined = undefined;

  get isEmpty(): boolean {
    return this.pages.size === 0;
  }

  get pageCount(): number {
    return this.pages.size;
  }

  get(offset: number): T | undefined {
    return this.pageOf(offset)?.[offset % PAGE_SLOTS];
  }

  set(offset: number, value: T): void {
    let page = this.pageOf(offset);
    if (page === undefined) {
      page = this.lastPage = new Array<T | undefined>(PAGE_SLOTS);
      this.pages.set(this.lastNumber, page);
    }
    page[offset % PAGE_SLOTS] = value;
  }

  delete(offset: number): void {
    const page = this.pageOf(offset);
    if (page === undefined) return;
    page[offset % PAGE_SLOTS] = undefined;
    for (let at = 0; at < PAGE_SLOTS; at += 1) if (page[at] !== undefined) return;
    this.pages.delete(this.lastNumber);
    this.lastPage = undefined;
  }

  /** Yields the offsets in [from, to) that have values, in any order. They may be deleted meanwhile. */
  *offsetsIn(from: number, to: number): Generator<number, void, void> {
    if (to - from <= this.pages.size * PAGE_SLOTS) {
      for (let offset = from; offset < to; offset += 1) {
        if (this.get(offset) !== undefined) yield offset;
      }
      return;
    }
    for (const [number, page] of this.pages) {
      const end = Math.min(to, (number + 1) * PAGE_SLOTS);
      for (let offset = Math.max(from, number * PAGE_SLOTS); offset < end; offset += 1) {
        if (page[offset % PAGE_SLOTS] !== undefined) yield offset;
      }
    }
  }

  /** Deletes the values below an offset, and calls `onDeleted` with each of them. */
  deleteBelow(end: number, onDeleted: (value: T) => void): void {
    this.lastNumber = -1;
    this.pages.forEach((page, number) => {
      const count = Math.min(PAGE_SLOTS, end - number * PAGE_SLOTS);
      if (count <= 0) return;
      for (let at = 0; at < count; at += 1) {
        const value = page[at];
        if (value !== undefined) onDeleted(value);
        page[at] = undefined;
      }
      if (page.every((value) => value === undefined)) this.pages.delete(number);
    });
  }

  private pageOf(offset: number): Page<T> | undefined {
    const number = Math.floor(offset / PAGE_SLOTS);
    if (number !== this.lastNumber) {
      this.lastNumber = number;
      this.lastPage = this.pages.get(number);
    }
    return this.lastPage;
  }
}
