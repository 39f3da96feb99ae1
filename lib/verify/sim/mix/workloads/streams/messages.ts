/** This module declares the workload `messages`, in which programs send messages to topics. */

import { FIRST_LEVEL } from "../../../../../base/levels.ts";
import { counted } from "../../../../../base/units.ts";
import type { Producer } from "../../../../../queue/client/producer.ts";
import type { Call } from "../../history.ts";
import type { WorkloadPlan } from "../../plan.ts";
import type { Session } from "../../session.ts";
import { actionsOf, type RunningWorkload, type Workload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";

interface Settings {
  readonly topic: string;
  readonly batchBytes: number;
  readonly deliveryMs: number;
  readonly lingerMs: number;
}

class Messages implements RunningWorkload {
  private readonly producers = new WeakMap<Session, Producer>();

  constructor(private readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {}

  async setUp(): Promise<void> {}

  async probe(): Promise<void> {
    while ((await this.send(null, 0)).outcome !== "done") await this.world.sleep(200);
  }

  pending(): string[] {
    return [];
  }

  /** The ledger audits the messages of all workloads. */
  async audit(): Promise<void> {}

  send(key: string | null, bytes: number): Promise<Call> {
    const { world, plan: { user, settings: { topic, ...options } } } = this;
    const session = world.session(user);
    const producer = this.producers.get(session) ?? session.client.producer(options);
    this.producers.set(session, producer);
    const needs = [["produce", topic]] as const;
    return session.call({ kind: "send", subject: topic, via: "library", needs }, async (call) => {
      const message = world.messages.create(topic, call, { key, bytes, sender: session.name });
      const { partition, offset } = await producer.send(topic, { key, value: message.body });
      message.address = { partition, offset };
      world.operations.add("acknowledged");
    });
  }
}

const action = actionsOf<Settings, Messages>();

export const messages: Workload<Settings, Messages> = {
  name: "messages",
  summary: "programs send messages to a topic",
  minLevel: FIRST_LEVEL,
  requests: ["broker.produce"],
  plan: (random, draft) => ({
    topic: draft.sharedTopicOr(random, {
      name: "events",
      partitions: random.between(1, 3),
      retentionBytes: random.pick([0, 0, 3_000]),
      isShared: true,
    }).name,
    batchBytes: random.pick([200, 2_000, 65_536]),
    deliveryMs: random.pick([3_000, 30_000]),
    lingerMs: random.pick([0, 5]),
  }),
  describe: ({ topic }) => `a producer sends messages to ${topic}`,
  start: (world, plan) => new Messages(world, plan),
  actions: {
    send: action({
      role: "client",
      summary: "a program sends messages",
      draw: (random) => ({
        count: random.between(1, 4),
        key: random.chance(0.5) ? `k${random.below(5)}` : null,
        bytes: random.below(200),
      }),
      describe: ({ count }) => `the producer sends ${counted(count, "message")}`,
      run: async ({ count, key, bytes }, running) =>
        (await Promise.all(Array.from({ length: count }, () => running.send(key, bytes)))).at(-1),
    }),
  },
};
