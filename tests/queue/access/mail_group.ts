/** The work group `mail`, which works on `orders`. */

import type { Broker } from "../../../lib/queue/broker/broker.ts";
import { homeOf } from "../../../lib/queue/client/homes.ts";
import {
  HOMES_TOPIC,
  openHomesMethod,
  UNCHANGED_SETTINGS,
  workMethod,
} from "../../../lib/queue/protocol/mod.ts";
import { eventually } from "../../real_time.ts";
import type { WholeCluster } from "./whole_cluster.ts";

const DEADLINE_MS = 10_000;

/** A worker of the group says that it lives. */
export const working = {
  group: "mail",
  worker: "w",
  client: "c",
  topics: ["orders"],
  places: null,
  fromEnd: false,
  settings: UNCHANGED_SETTINGS,
  results: [],
  turn: 0,
  room: 0,
  roomBytes: 0,
  held: null,
  maxWaitMs: 0,
};

/** The broker that leads the home of `mail`, and that home, once the group is made. */
export async function homeOfMail(cluster: WholeCluster) {
  await cluster.ask("root", openHomesMethod, { topics: ["orders"] });
  const served = (broker: Broker) => broker.served(HOMES_TOPIC, homeOf("mail"));
  const broker = await eventually(
    "the home of the group has a leader",
    () => cluster.brokers.find((broker) => served(broker)?.replica.status().readReady),
  );
  const { groupId, epoch } = served(broker)!;
  const home = { groupId, epoch };
  const params = workMethod.request.encode({ ...home, ...working });
  const { name } = workMethod;
  await cluster.client("root").call(broker.address, name, params, { deadlineMs: DEADLINE_MS });
  return { broker, home };
}
