/**
 * This module maintains a broker's cache of the cluster's users. The broker long-polls the managers
 * for changes, so that a revoked permission takes effect almost immediately. The cache is also
 * stored on the disk, so that a broker which starts while no manager is reachable enforces the same
 * permissions as before.
 */

import * as t from "../../base/encoding/codec.ts";
import { type Clock, sleep } from "../../base/time/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { unpack } from "../../base/encoding/msgpack.ts";
import { packStandard } from "../../base/encoding/standard_msgpack.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import {
  encodeChecked,
  Magic,
  readChecked,
  replaceFile,
  writeAndRename,
} from "../../consensus/storage/file_format.ts";
import type { Access } from "../../protocol/access/access.ts";
import type { Managers } from "../../client/connection/managers.ts";
import { userDirectoryMethod, type UserRecord, userRecord } from "../../protocol/users.ts";

export interface UserCacheOptions {
  readonly access: Access;
  readonly disk: Disk;
  readonly managers: Pick<Managers, "request">;
  readonly clock: Clock;
  readonly logger: Logger;
}

const FILE = "users";
const storedUsers = t.record({ version: t.whole, users: t.list(userRecord) });

/**
 * Returns the users that are stored on the disk, or null if there is no such file. Throws
 * `corrupt`.
 */
export function readUsers(disk: Disk): t.Decoded<typeof storedUsers> | null {
  if (!disk.exists(FILE)) return null;
  return storedUsers.decode(unpack(readChecked(disk, FILE, Magic.users, 0)), FILE);
}

/** The maximum time for which a manager delays its response while nothing has changed. */
const LONG_POLL_MS = 10_000;
const RETRY_DELAY_MS = 1_000;

export class UserCache {
  private stopped = false;
  /** Whether a manager has responded to the last request. */
  private hasResponse = false;
  /**
   * Whether the users were received since the start. Those on the disk may lack grants although
   * their version is current, because an earlier release stored only the grants that it could decode.
   */
  private isComplete = false;
  private isClusterClosed = false;

  constructor(private readonly options: UserCacheOptions) {
    options.access.isCurrent = () => this.hasResponse && !this.isClusterClosed;
  }

  /**
   * Loads the users from the disk. A damaged file is ignored, because the managers then send all
   * users again.
   */
  load(): void {
    const { disk, access, logger } = this.options;
    try {
      const stored = readUsers(disk);
      if (stored !== null) access.setUsers(stored.version, stored.users);
    } catch (thrown) {
      logger.warn("cannot read the stored users", { reason: toTrilogError(thrown).message });
    }
  }

  /** Polls the managers until {@link stop} is called. It never rejects. */
  async run(): Promise<void> {
    const { access, managers, clock, logger } = this.options;
    while (!this.stopped) {
      const { hasResponse } = this;
      const request = {
        knownVersion: this.isComplete ? access.version : 0,
        // The first request does not wait, because a wrong password cannot be rejected definitively
        // until a manager has confirmed that the cache is current.
        maxWaitMs: hasResponse && access.version > 0 ? LONG_POLL_MS : 0,
      };
      try {
        const timeoutMs = 2 * LONG_POLL_MS;
        const startMs = clock.monotonicMs();
        const response = await managers.request(userDirectoryMethod, request, timeoutMs, timeoutMs);
        if (this.stopped) return;
        this.hasResponse = true;
        this.isClusterClosed = response.isClosed;
        if (response.users !== null) this.update(response.version, response.users);
        else if (hasResponse && clock.monotonicMs() - startMs < RETRY_DELAY_MS) {
          await sleep(clock, RETRY_DELAY_MS);
        }
      } catch (thrown) {
        this.hasResponse = false;
        logger.debug("cannot fetch the users from any manager", {
          reason: toTrilogError(thrown).message,
        });
        await sleep(clock, RETRY_DELAY_MS);
      }
    }
  }

  stop(): void {
    this.stopped = true;
  }

  /** Takes the users of another broker if they are newer. */
  accept(version: number, users: readonly UserRecord[]): void {
    if (version <= this.options.access.version) return;
    this.update(version, users);
    // That broker may have read them from its disk.
    this.isComplete = false;
  }

  private update(version: number, users: readonly UserRecord[]): void {
    const { access, disk, logger } = this.options;
    this.isComplete = true;
    const hasSameGrants = ({ name, grants }: UserRecord) =>
      access.grantsOf(name).length === grants.length;
    if (version < access.version) return;
    if (version === access.version && users.every(hasSameGrants)) return;
    access.setUsers(version, users);
    try {
      const payload = packStandard(storedUsers.encode({ version, users }));
      const bytes = encodeChecked(Magic.users, 0, payload);
      if (users.length > 0 || disk.exists(FILE)) return replaceFile(disk, "", FILE, bytes);
      // A first, empty list restricts no one. Its name is synced with the broker's first replica.
      writeAndRename(disk, FILE, (file) => file.writeAt(0, bytes)).close();
    } catch (thrown) {
      logger.warn("cannot store the users", { reason: toTrilogError(thrown).message });
    }
  }
}
