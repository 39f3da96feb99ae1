/**
 * A manager whose directory is marked as copied replicates the jump before
 * it answers any request. Every assignment that a broker receives therefore follows the jump.
 */

import { limits } from "../base/limits.ts";
import { logFailure } from "../base/logging/failure_log.ts";
import type { Logger } from "../base/logging/logger.ts";
import type { Random } from "../base/prng.ts";
import { type Clock, sleep } from "../base/time/clock.ts";
import type { Node } from "../consensus/node/node.ts";
import { clearCopiedMark } from "../consensus/storage/directory/copied_mark.ts";
import type { Disk } from "../consensus/storage/disks/disk.ts";
import type { Leadership } from "./leadership.ts";
import { decodeCommandResult, encodeCommand } from "./metadata/command.ts";
import { JUMP_DRAWS, jumpAfterCopy } from "./metadata/copy_jump.ts";

const ELECTION_POLL_MS = 10;
const RETRY_MS = 500;

interface ManagerJumpOptions {
  readonly node: Node;
  readonly leadership: Leadership;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export class ManagerJump {
  private isStopped = false;

  constructor(private readonly options: ManagerJumpOptions) {
    options.leadership.isJumping = true;
    void this.run();
  }

  stop(): void {
    this.isStopped = true;
  }

  private async run(): Promise<void> {
    const { leadership, clock, logger } = this.options;
    while (leadership.isJumping && !this.isStopped) {
      if (leadership.term === null) await sleep(clock, ELECTION_POLL_MS);
      else {
        await this.jump().catch((thrown) => {
          logFailure(logger, "cannot make the copied metadata consistent yet", {}, "warn")(thrown);
          return sleep(clock, RETRY_MS);
        });
      }
    }
  }

  /** A repetition only skips more values, because no broker or client has seen the first ones. */
  private async jump(): Promise<void> {
    const { node, leadership, disk, random } = this.options;
    const command = encodeCommand(jumpAfterCopy, { draw: random.below(JUMP_DRAWS) });
    decodeCommandResult(jumpAfterCopy, await node.service.command(command, limits.responseMs));
    if (this.isStopped) return;
    clearCopiedMark(disk);
    leadership.isJumping = false;
  }
}
