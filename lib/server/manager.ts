/** A manager with all that its port serves. */

import { type MetricFamily, single } from "../base/metrics.ts";
import { processFamilies } from "../consensus/multiraft/process_metrics.ts";
import { Node, type NodeOptions } from "../consensus/node/node.ts";
import { serveRaftView } from "../consensus/node/raft_view.ts";
import { type Access, CLUSTER } from "../queue/access/access.ts";
import { Client } from "../queue/client/client.ts";
import { Manager, type ManagerOptions } from "../queue/manager/manager.ts";
import { managerFamilies } from "../queue/manager/manager_metrics.ts";
import { noteMoment } from "../queue/metadata/history.ts";
import { MetadataMachine } from "../queue/metadata/machine.ts";
import { serve } from "../queue/protocol/calls.ts";
import { metricsMethod } from "../queue/protocol/mod.ts";
import { Recorder } from "../tools/dashboard/recorder.ts";
import { BARRIER } from "../queue/manager/leadership.ts";
import { describeEntry, MANAGERS_GROUP } from "./stored_commands.ts";

const SIZES = {
  /** A checkpoint is taken each time the log has grown by this much. */
  segmentBytes: 16 * 2 ** 20,
  /** Enough to delete thousands of topics on a full disk. */
  spareBytes: 2 ** 20,
};

export interface ManagerSettings
  extends
    Required<Pick<ManagerOptions, "liveness" | "upkeep" | "maxPartitions" | "groupRetentionMs">> {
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
  const parts = { node, machine, rpc, clock, logger, access, levels: node.levels, homes };
  const manager = new Manager({ ...settings, ...parts });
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
    const own = managerFamilies(machine.state, leadership);
    return { families: [...own, ...placeFamilies(settings), ...processFamilies(node.process)] };
  });
  serveRaftView(node.process, describeEntry, (principal) => access.mayReadLog(principal, CLUSTER));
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
  return [single("gauge", "trilog_manager_info", help, 1, labels)];
}
