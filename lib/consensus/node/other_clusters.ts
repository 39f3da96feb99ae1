/**
 * Two clusters may claim the same node. These rules decide whether the node then stops.
 *
 * Only a solitary node stops: one that is the only member of its cluster, has never replaced another
 * identity, and holds no restored backup. Any other node may be the healthy one, because a leader
 * that a recovery has left behind still dials its former members.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { metric } from "../../base/metric_catalog.ts";
import type { MetricFamily } from "../../base/metrics.ts";
import type { NodeInfo } from "../raft/types.ts";
import type { DataDirectory } from "../storage/directory/identity.ts";
import { RECALLED_FILE } from "../storage/directory/layout.ts";
import { type Disk, tryWrite } from "../storage/disks/disk.ts";
import { readWhole, replaceFile } from "../storage/file_format.ts";
import { displayText, utf8 } from "../../base/encoding/bytes.ts";
import { HELLO_METHOD } from "./bootstrap.ts";
import type { NodeContext } from "./context.ts";
import type { Recall, RecallResponse } from "./recall.ts";

export interface OtherClustersOptions
  extends Pick<NodeContext, "clock" | "logger" | "caller" | "replica"> {
  readonly name: string;
  readonly disk: Disk;
  readonly directory: DataDirectory;
  /** See `NodeOptions`. */
  readonly holdsRestoredBackup: (() => boolean) | undefined;
  /** See `NodeOptions`. */
  readonly recalledFile: string | undefined;
  readonly onFatal: (error: TrilogError) => void;
}

/** Members repeat a recall every second, so a conflict has ended after this much silence. */
const CONFLICT_MS = 10_000;
const LOG_INTERVAL_MS = 60_000;
/** It is long because each listed peer is contacted only once, during the busy start. */
const HELLO_TIMEOUT_MS = 15_000;

function recalledError(name: string, cause: string, file = RECALLED_FILE): TrilogError {
  const remedy = "To save the writes that it has acknowledged meanwhile, delete the file " +
    `${file} in its data directory, start it under the same name at an address that the other ` +
    "members do not know, and copy its data, for example with a backup. To let it join its " +
    "cluster again, start it at its usual address with an empty data directory";
  return new TrilogError("wrong_cluster", `Cannot run as ${name}: ${cause}. ${remedy}`);
}

/** Throws if a recall has stopped this directory's node, which a supervisor would start again. */
export function requireNotRecalled(disk: Disk, name: string, file?: string): void {
  if (!disk.exists(RECALLED_FILE)) return;
  throw recalledError(name, displayText(readWhole(disk, RECALLED_FILE)).trim(), file);
}

export class OtherClusters {
  private conflictAtMs = -Infinity;
  private loggedAtMs = -Infinity;

  constructor(private readonly options: OtherClustersOptions) {}

  /** Serves a recall from another cluster, which has reached this node too late. */
  async recalled({ cluster, sender, isConfirmed }: Recall): Promise<RecallResponse> {
    const { name, disk, recalledFile, onFatal } = this.options;
    this.recordConflict("another cluster lists this node as its member", { cluster, sender });
    if (!await this.isSolitary()) return "conflict";
    if (!isConfirmed) return "solitary";
    const cause = `it has bootstrapped a second cluster, although ${sender} lists it as a member ` +
      `of cluster ${cluster}. It was probably started on an empty disk while the other members ` +
      "could not reach it";
    // Without the file, the next start serves only until it is recalled again.
    tryWrite(() => replaceFile(disk, "", RECALLED_FILE, utf8(`${cause}\n`)));
    onFatal(recalledError(name, cause, recalledFile));
    return "solitary";
  }

  /** Records that the node at a member's address serves another cluster. */
  foundAt(member: string, address: string): void {
    this.recordConflict("a node of another cluster runs at the address of a member", {
      member,
      address,
    });
  }

  /**
   * Stops a node that is alone in its cluster if one of its listed peers belongs to another. A server
   * whose `--join` names another cluster is misconfigured even if it is not solitary.
   */
  async checkListedPeers(peers: readonly NodeInfo[], isServer: boolean): Promise<void> {
    const { caller, onFatal } = this.options;
    if (!this.isAlone) return;
    for (const { address } of peers) {
      const refusal = await caller.call(address, HELLO_METHOD, null, {
        deadlineMs: HELLO_TIMEOUT_MS,
      })
        .then(() => null, toTrilogError);
      if (refusal?.code !== "wrong_cluster" || !(isServer || await this.isSolitary())) continue;
      const reason = isServer
        ? "this server has already bootstrapped its own cluster; start it with an empty --data directory to join"
        : "this node has already bootstrapped its own cluster; start it with an empty data directory to join";
      const message = `Cannot join the cluster of ${address}: ${reason}`;
      return onFatal(new TrilogError("wrong_cluster", message, { cause: refusal }));
    }
  }

  metricFamily(): MetricFamily {
    const isRecent = this.options.clock.monotonicMs() - this.conflictAtMs < CONFLICT_MS;
    return metric("trilog_cluster_conflict", Number(isRecent));
  }

  private get isAlone(): boolean {
    const nodes = this.options.replica()?.raft.membership.nodes ?? {};
    return Object.keys(nodes).join() === this.options.directory.replicaId;
  }

  private async isSolitary(): Promise<boolean> {
    const { replica, directory, holdsRestoredBackup } = this.options;
    if (!this.isAlone || directory.stored.superseded.length > 0) return false;
    if (holdsRestoredBackup === undefined) return true;
    // Just after a start, the state machine has not yet applied the entries of a restore.
    const isCurrent = await replica()!.readBarrier().then(
      () => true,
      ignoreBecause("a node in doubt keeps running", false),
    );
    return isCurrent && this.isAlone && !holdsRestoredBackup();
  }

  private recordConflict(what: string, fields: Readonly<Record<string, string>>): void {
    const { clock, logger } = this.options;
    this.conflictAtMs = clock.monotonicMs();
    if (this.conflictAtMs - this.loggedAtMs < LOG_INTERVAL_MS) return;
    this.loggedAtMs = this.conflictAtMs;
    logger.warn(
      `${what}, so two clusters may acknowledge writes; stop the one that is obsolete`,
      fields,
    );
  }
}
