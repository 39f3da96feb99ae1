/** PURE. A message is finished only when every reader of its topic has finished it. */

import type { WorkTable } from "./work_table.ts";

/** The progress of all readers of a topic in one of its partitions. */
export interface PartitionReaders {
  /** The positions of the readers that finish messages in order. */
  readonly offsets: readonly number[];
  /** The tables of the work groups, which finish messages in any order. */
  readonly tables: readonly WorkTable[];
  /** The offsets of the finished jobs whose messages a history still needs, in any order. */
  readonly uncopied?: readonly number[];
}
