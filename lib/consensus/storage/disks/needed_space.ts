/** A start that fails on a full disk says how much space it needs, so that one clean-up is enough. */

import { TrilogError } from "../../../base/errors.ts";
import { formatSize } from "../../../base/text/units.ts";
import { lacksSpace } from "./disk.ts";

const MIB = 1024 * 1024;
/** Enough for the small files of a start, and for the file system's own blocks. */
const MARGIN_BYTES = MIB / 2;

class NeededSpaceError extends TrilogError {
  constructor(cause: TrilogError, bytes: number) {
    const size = formatSize(Math.ceil((bytes + MARGIN_BYTES) / MIB) * MIB);
    super("disk_full", `${cause.message}. Free at least ${size}, and start again`, { cause });
  }
}

/**
 * Adds the amount to an error that more space would cure, unless the error has one already. `bytes` is
 * what the start must write besides its small files.
 */
export function withNeededSpace(thrown: unknown, bytes: number = 0): unknown {
  if (!lacksSpace(thrown) || thrown instanceof NeededSpaceError) return thrown;
  return new NeededSpaceError(thrown as TrilogError, bytes);
}
