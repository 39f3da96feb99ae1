/**
 * This module declares the workload `reversals`, whose operators make changes and reverse them. A
 * late copy of the first change must not undo the second.
 */

import { DEFAULT_LIMITS } from "../../../../../base/server_limits.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import { CALLERS, type Reversal, Reversals, type Settings } from "./running.ts";
import { namesOf, SWITCHES, type SwitchKind } from "./switches.ts";
import { utf8 } from "../../../../../base/encoding/bytes.ts";
import { requestNames } from "../../faults/requests.ts";

/** The requests that turn each kind of switch, in trilog's own protocol. */
const METHODS: Readonly<Record<SwitchKind, readonly string[]>> = {
  topic: ["manager.create_topic", "manager.delete_topic"],
  retention: ["manager.alter_topic"],
  group: ["groups.configure_work", "groups.delete_work"],
  pause: ["groups.pause_work"],
  setting: ["groups.configure_work"],
  schedule: ["groups.set_schedule", "groups.delete_schedule"],
  drain: ["manager.drain_broker"],
};

function requestsOf(kind: SwitchKind): string[] {
  const [name = ""] = namesOf(kind);
  const routes = [true, false].map((isOn) => SWITCHES[kind].request(name, isOn)[0]);
  return [...METHODS[kind], ...routes.flatMap((route) => requestNames(utf8(route)))];
}

export const reversals: Workload<Settings, Reversals> = {
  name: "reversals",
  summary: "operators make changes and reverse them, while servers are suspended",
  favours: ["pause", "pause_receiver", "late_request", "hold_request"],
  requestsOf: ({ kinds }) => kinds.flatMap(requestsOf),
  plan(random, draft) {
    // The switches must not take the room of other workloads.
    for (const name of ["schedules", "groupsBytes"] as const) {
      draft.raiseLimit(name, DEFAULT_LIMITS[name]);
    }
    const { growth, brokers } = draft.cluster;
    const mayDrain = (growth?.initialMembers ?? brokers) >= 3 &&
      !draft.workloads.includes("growth");
    const kinds = (Object.keys(SWITCHES) as SwitchKind[]).filter((kind) =>
      kind !== "drain" || mayDrain
    );
    return {
      kinds: random.shuffled(kinds).slice(0, random.between(1, 3)),
      callers: random.chance(0.5) ? CALLERS : [random.pick(CALLERS)],
    };
  },
  describe: ({ kinds }) => `operators reverse changes of these kinds: ${kinds.join(", ")}`,
  traits: ({ kinds, callers }) => [...kinds, ...callers.length === 1 ? [`only_${callers[0]}`] : []],
  start: (world, { settings }) => new Reversals(world, settings),
  actions: {
    reverse: actionsOf<Settings, Reversals>()({
      role: "client",
      summary: "an operator makes a change, and reverses it",
      atLeast: () => 4,
      atMost: 24,
      draw(random, _, { kinds, callers }): Reversal {
        const what = random.pick(kinds);
        return {
          what,
          number: random.below(12),
          isOn: what === "drain" || random.chance(0.5),
          caller: random.pick(callers),
          timeoutMs: random.pick([1_500, 3_000]),
        };
      },
      describe: ({ what, isOn, caller }) =>
        `an operator turns a ${what} ${
          isOn ? "on and off" : "off and on"
        }, with the client ${caller}`,
      run: (reversal, running) => running.reverse(reversal),
    }),
  },
};
