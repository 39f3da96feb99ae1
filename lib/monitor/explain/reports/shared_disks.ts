/** PURE. The brokers of `--cores` usually share a disk, which gets one finding under the first one's name. */

import { WRITERS } from "../../../protocol/cluster/disk_writers.ts";
import type { Contact, Evidence } from "../evidence.ts";

export interface ReportedDisk {
  readonly name: string;
  readonly servers: readonly string[];
  /** The server that refuses the most writers, and its report. */
  readonly reporter: string;
  readonly contact: Contact;
}

export function diskNameOf(server: string, { contacts }: Pick<Evidence, "contacts">): string {
  return contacts.get(server)?.disk?.firstBroker ?? server;
}

export function disksOf(evidence: Pick<Evidence, "contacts">): ReportedDisk[] {
  const byName = Map.groupBy(evidence.contacts, ([id]) => diskNameOf(id, evidence));
  return [...byName].map(([name, members]) => {
    const [reporter, contact] = members
      .reduce((worst, next) => rankOf(next[1]) > rankOf(worst[1]) ? next : worst);
    return { name, servers: members.map(([id]) => id), reporter, contact };
  });
}

/** Among equals the first broker is preferred, because the others learn its decision later. */
function rankOf({ disk }: Contact): number {
  if (disk === undefined) return -1;
  const refusedCount = disk.isFull ? 1 + WRITERS.indexOf(disk.lastRefused ?? "transit") : 0;
  return 2 * refusedCount + Number(disk.firstBroker === undefined);
}
