/** This module declares the options with which a broker starts. */

import type { Marks } from "../base/marks.ts";
import type { ServerLimits } from "../base/server_limits.ts";
import type { ProcessOptions } from "../consensus/multiraft/process.ts";
import type { Access } from "../protocol/access/access.ts";
import type { CoordinatorServiceOptions } from "../coordinator/service/leaderships.ts";
import type { MemoryOptions } from "./memory/broker_memory.ts";
import type { StoreHosting } from "./replicas/store_hosting.ts";
import type { DiskSharing } from "./space/disk_decisions.ts";

export interface BrokerOptions extends Omit<ProcessOptions, "addressesOf" | "onMembership"> {
  /** The addresses of one or more managers. */
  readonly managers: readonly string[];
  /** Returns an unpredictable id, such as the token that links children to their parent. */
  readonly newRequestId?: () => string;
  /**
   * The users and permissions, if another part of this process maintains them. By default the
   * broker fetches them from the managers.
   */
  readonly access?: Access;
  /** The key-value store, which `lib/server` supplies. */
  readonly keyValueStore?: StoreHosting | undefined;
  /** The path of the data directory. It is used only as a label in metrics. */
  readonly logDirectory?: string;
  /** The broker's failure domain, or an empty string if it has none. */
  readonly rack: string;
  /**
   * The name of the server that this broker is part of. By default the broker counts as a server of
   * its own.
   */
  readonly server?: string;
  /** The address at which clients outside a port mapping reach this broker. */
  readonly publicAddress?: string | undefined;
  /** The size at which a segment of a partition's log is closed. */
  readonly segmentBytes: number;
  /**
   * The maximum size of the journal. If it is 0, every log syncs its own file. The default is
   * `limits.journalBytes`.
   */
  readonly journalBytes?: number;
  /** The free space that streams leave for jobs and keys. By default it follows from the disk's size. */
  readonly diskMarginBytes?: number | undefined;
  /** It is set if the broker is one of several cores of a server. */
  readonly diskSharing?: DiskSharing | undefined;
  /** The default is the limits of real servers. */
  readonly limits?: ServerLimits | undefined;
  /** The default is an unlimited budget. */
  readonly memory?: MemoryOptions | undefined;
  /** Counts the rare branches that are reached. Only simulations set it. */
  readonly marks?: Marks | undefined;
  /** Called after each dispatch round. Simulations use it to check the coordinator's invariants. */
  readonly afterRound?: CoordinatorServiceOptions["afterRound"];
  readonly observeRounds?: CoordinatorServiceOptions["observeRounds"];
  readonly wrapMessages?: CoordinatorServiceOptions["wrapMessages"];
  readonly afterBackupDelay?: CoordinatorServiceOptions["afterBackupDelay"];
  /** The interval between retention checks. The default is five seconds. */
  readonly retentionEveryMs?: number;
  /**
   * The interval between searches for the offsets of deleted groups. The default is ten seconds.
   */
  readonly offsetCleaningEveryMs?: number;
}
