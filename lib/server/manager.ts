/** A manager with all that its port serves. */

import type { MetricFamily } from "../base/metrics.ts";
import { pack } from "../base/msgpack.ts";
import { processFamilies } from "../consensus/multiraft/process_metrics.ts";
import { Node, type NodeOptions } from "../consensus/node/node.ts";
import { serveRaftView } from "../consensus/node/raft_view.ts";
import { type Access, CLUSTER } from "../queue/access/access.ts";
import { Client } from "../queue/client/client.ts";
import type { LivenessSettings } from "../queue/manager/liveness.ts";
import { Manager } from "../queue/manager/manager.ts";
import { ManagerMetrics } from "../queue/manager/manager_metrics.ts";
import { noteMoment } from "../queue/metadata/history.ts";
import type { UpkeepSettings } from "../queue/manager/upkeep_service.ts";
import { MetadataMachine } from "../queue/metadata/machine.ts";
import { serve } from "../queue/protocol/calls.ts";
import { metricsMethod } from "../queue/protocol/mod.ts";
import { Recorder } from "../tools/dashboard/recorder.ts";
import { describeEntry, MANAGERS_GROUP } from "./stored_commands.ts";

const SIZES = {
  /** A checkpoint is taken each time the log has grown by this much. */
  segmentBytes: 16 * 2 ** 20,
  /** Enough to delete thousands of topics on a full disk. */
  spareBytes: 2 ** 20,
};

/** Any question serves as a read barrier; this one has a short answer. */
const BARRIER = pack("cluster");

export interface ManagerSettings {
  readonly liveness: LivenessSettings;
  readonly upkeep: UpkeepSettings;
  /** See `ManagerOptions`. */
  readonly maxPartitions: number;
  readonly groupRetentionMs: number;
  /** Whether it keeps what happens to the cluster while it leads. */
  readonly keepsHistory?: boolean;
  /** For people who start it again: its data, and the address of its pages or "". */
  readonly place?: { readonly directory: string; readonly http: string };
}

export interface StartedManager {
  readonly node: Node;
  readonly machine: MetadataMachine;
  readonly manager: Manager;
  /** Resolves when a quorum has confirmed a read of this manager; rejects with `unavailable`. */
  ready(deadlineMs: number): Promise<void>;
  stop(): Promise<void>;
}

/** `access`: where the manager keeps the users that it has applied. `sizes`: of its log. */
export function startManager(
  options: Omit<NodeOptions, "group" | "role" | "machine" | "segmentBytes" | "takeoverMs">,
  settings: ManagerSettings,
  access: Access,
  sizes: Pick<NodeOptions, "segmentBytes" | "spareBytes"> = SIZES,
): StartedManager {
  // A node that finds its log rotted starts again with a machine of its own.
  let machine!: MetadataMachine;
  const { takeoverMs } = settings.liveness;
  const node = Node.start({
    ...options,
    ...sizes,
    users: access,
    group: MANAGERS_GROUP,
    role: "manager",
    reach: "peers",
    machine: () => machine = new MetadataMachine(),
    ...(takeoverMs === undefined ? {} : { takeoverMs }),
  });
  const { rpc, caller, address } = node.process;
  const { clock, random, logger } = options;
  // Brokers have the homes of groups.
  const homes = Client.unconnected({ bootstrap: [address], caller, clock, random });
  const metrics = new ManagerMetrics(clock);
  const manager = new Manager({
    ...settings,
    node: metrics.timed(node),
    machine,
    rpc,
    clock,
    logger,
    access,
    levels: node.levels,
    homes,
  });
  const { leadership } = manager;
  const mayKeep = () => (node.replica?.level ?? 0) >= (noteMoment.since ?? 0);
  const recorder = settings.keepsHistory !== true ? null : new Recorder({
    clock,
    logger,
    client: homes,
    term: () => mayKeep() ? leadership.term : null,
    status: () => manager.status("stale"),
    keep: (term, seen) => leadership.run(noteMoment, { term, seen }),
  });
  serve(rpc, metricsMethod, () => {
    const own = metrics.families(machine.state, manager.leadership.won);
    return { families: [...own, ...placeFamilies(settings), ...processFamilies(node.process)] };
  });
  serveRaftView(
    node.process,
    describeEntry,
    (principal) => access.mayReadLog(principal, CLUSTER),
  );
  return {
    node,
    manager,
    machine,
    async ready(deadlineMs) {
      await node.service.query(BARRIER, false, deadlineMs);
    },
    async stop() {
      recorder?.stop();
      manager.stop();
      homes.close();
      await node.stop();
    },
  };
}

function placeFamilies({ place }: ManagerSettings): MetricFamily[] {
  if (place === undefined) return [];
  const labels = ["directory", place.directory, "http", place.http];
  const help = "Always 1; where the manager has its data and its pages are labels.";
  const samples = [{ suffix: "", labels, value: 1 }];
  return [{ name: "trilog_manager_info", type: "gauge", help, samples }];
}
