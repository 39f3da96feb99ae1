/**
 * What a broker keeps beside the log of each group it hosts: a small checksummed file in the
 * group's directory, replaced as a whole. It says which group and epoch the directory belongs to
 * even where the log can no longer be read, and in which state the replica is, so that a crash at
 * any moment leaves something that the next start can finish:
 *
 * - no notes, and the identity file does not name the group: nothing was promised yet; the directory
 *   is removed, and made again. Where the identity file names it, the notes were lost: quarantined.
 * - `open`: the replica takes part as soon as the process starts.
 * - `quarantined`: its log has rotted. It may have forgotten a vote or entries that it acknowledged,
 *   so it never takes part again; only the group itself can let it begin again (rebuilding.ts).
 * - `deleting`: a tombstone allowed it; the rest is removed.
 *
 * What a start does with a replica ("listed": the identity file names it):
 * - made (`open`, not listed): removes it, since it never took part
 * - open (`open`, listed): opens it
 * - damaged (listed; directory missing, empty, unreadable, or of another replica): quarantines it;
 *   another replica's files are set aside
 * - quarantined (listed): keeps it closed; the group has to let it go
 * - lost (not listed, but recorded as begun by the managers): makes an empty quarantined directory
 * - removing (`deleting`): removes the rest
 * - outlived (not listed, used before or put there by hand): moves it to `set-aside-N`
 *
 * Steps, their order on the disk, and what a crash in between leaves:
 * - make (directory, log, notes, list; then it takes part): not listed, removed; or listed, open
 *   and blank
 * - quarantine (notes): found damaged again, or quarantined
 * - begin again (new directory, log and notes; the list swaps both; the old one aside): the old one
 *   quarantined, or the new one blank
 * - remove by a tombstone (notes `deleting`, list, directory): the rest goes
 * - give up an epoch (list, old directory aside): open, or set aside
 * - next epoch (copy under a temporary name, its own name, list, the old one aside): the old epoch,
 *   which is copied again; or the new one
 * - report of the founding (list, heartbeat, managers' entry `begun`): the next heartbeat reports
 *   it
 * - the broker returns without its directory (new identity): it joins blank, and never founds
 * - the broker returns with an older list (managers' entry `begun`): lost, and its group lets it go
 * - a founder is moved away from first: it founds all the same, the others find its vote, then it
 *   is removed
 * - two founders return under new identities: no majority; `cluster recover` with the third
 */

import * as t from "../../base/codec.ts";
import { pack, unpack } from "../../base/msgpack.ts";
import type { LogId } from "../../consensus/raft/types.ts";
import type { Disk } from "../../consensus/storage/disk.ts";
import {
  encodeChecked,
  Magic,
  readChecked,
  replaceFile,
} from "../../consensus/storage/file_format.ts";
import { partitionFields } from "../protocol/method.ts";
import { joinPath, NOTES_FILE } from "../../consensus/storage/layout.ts";

export type HostingState = "open" | "quarantined" | "deleting";

/** A quarantined replica has been stored as `fenced` from the first version on. */
const storedState = t.word("open", "fenced", "deleting");
const hostingState: t.Codec<HostingState> = {
  encode: (state) => storedState.encode(state === "quarantined" ? "fenced" : state),
  decode(packed, thing) {
    const state = storedState.decode(packed, thing);
    return state === "fenced" ? "quarantined" : state;
  },
};

const fullNotes = t.record({
  ...partitionFields,
  topic: t.name,
  partition: t.whole,
  state: hostingState,
  /** Version of the assignments that asked for this replica: older tombstones are not its own. */
  assignedVersion: t.whole,
  /** See `lib/consensus/multiraft/rejoin_fence.ts`; zero for none. */
  rejoinFence: t.record<LogId>({ index: t.whole, term: t.whole }),
  /** Replica whose directory this is; null in format version 1. */
  replica: t.nullable(t.token),
});
export type HostingNotes = t.Decoded<typeof fullNotes>;
const codec = t.grown(fullNotes, { fields: 7, added: [null] });

/** The notes in a group's directory; null where there are none; throws `corrupt`. */
export function readNotes(disk: Disk, directory: string): HostingNotes | null {
  const path = joinPath(directory, NOTES_FILE);
  if (!disk.exists(path)) return null;
  return codec.decode(unpack(readChecked(disk, path, Magic.hosting, 0)), "hosting notes");
}

/** Replaces the notes durably. */
export function writeNotes(disk: Disk, directory: string, notes: HostingNotes): void {
  const bytes = encodeChecked(Magic.hosting, 0, pack(codec.encode(notes)));
  replaceFile(disk, directory, NOTES_FILE, bytes);
}

/** The name under which a group's log is stored and its messages travel: other epochs are others. */
export function raftGroup({ groupId, epoch }: { groupId: string; epoch: number }): string {
  return `${groupId}@${epoch}`;
}

/** Notes in place of lost ones, from the name under which the log is or was stored. */
export function notesOfLost(group: string, replica: string): HostingNotes {
  const at = group.lastIndexOf("@");
  return {
    groupId: group.slice(0, at),
    epoch: Number(group.slice(at + 1)),
    topic: "unknown",
    partition: 0,
    state: "quarantined",
    assignedVersion: 0,
    rejoinFence: { index: 0, term: 0 },
    replica,
  };
}

/** `TOPIC/PARTITION`, for people. */
export function labelOf({ topic, partition }: { topic: string; partition: number }): string {
  return `${topic}/${partition}`;
}
