/**
 * This module declares the faults that hold or lose one request or its response, in any protocol.
 * A hold only delays one direction of one connection, as TCP may, and a loss resets the connection.
 */

import type { Prng } from "../../../../base/prng.ts";
import { formatDuration } from "../../../../base/text/units.ts";
import type { DrawingSetting } from "../plan.ts";
import { type Action, sharedAction } from "../workload.ts";
import type { MixWorld } from "../world.ts";
import type { SeenRequest } from "./requests.ts";

/** The choice of a request among those that follow the fault's time. */
export interface Aim {
  /** Its name, or null for any. */
  readonly request: string | null;
  /** The most requests with its name that may have been sent recently. Low values skip polls. */
  readonly maxRecent: number;
  /** The number of matching requests that pass first. */
  readonly skip: number;
  readonly forMs: number;
  /**
   * A held request arrives early, when its sender has opened this many further transactions. A late
   * request does most harm while the next transaction is open.
   */
  readonly openings?: number;
}

type Sender = "client" | "server" | "any";

/** Many holds outlast the three or five seconds after which a caller repeats its request. */
const DURATIONS_MS: readonly (readonly [number, number])[] = [[5, 200], [200, 3_000], [
  3_000,
  9_000,
]];

function drawAim(random: Prng, setting: DrawingSetting, sender: Sender): Aim {
  const { workloads, namedShare = 0.5 } = setting;
  // Servers speak only trilog's own protocol to each other, whose methods have a dot.
  const requests = setting.requests.filter((name) => sender !== "server" || name.includes("."));
  const request = requests.length > 0 && random.chance(namedShare) ? random.pick(requests) : null;
  return {
    request,
    maxRecent: request === null ? random.pick([0, 1, 3, 10, 1_000]) : 1_000,
    skip: random.below(random.pick([1, 1, 4])),
    forMs: random.between(...random.pick(DURATIONS_MS)),
    ...workloads.some(({ name }) => name === "transactions") && random.chance(0.6) &&
      { forMs: 8_000, openings: random.pick([1, 1, 2, 3]) },
  };
}

/** Declares a fault that acts on the request at which it aims. */
export function aimed(
  sender: Sender,
  summary: string,
  describe: (request: string, duration: string) => string,
  act: (request: SeenRequest, aim: Aim, world: MixWorld) => void,
): Action<Aim> {
  const whose = { client: "of a client", server: "between servers", any: "" }[sender];
  return sharedAction<Aim>({
    role: "fault",
    summary,
    precedesEvent: true,
    draw: (random, setting) => drawAim(random, setting, sender),
    describe: ({ request, forMs }) =>
      describe(`a request ${request ?? whose}`.trim(), formatDuration(forMs)),
    run: (aim, world) =>
      new Promise((resolve) => {
        let skipped = 0;
        world.atHealing(() => resolve(false));
        world.requests.arm((seen) => {
          const { name, socket, isFromServer, recent } = seen;
          if (sender !== "any" && isFromServer !== (sender === "server")) return false;
          if ((aim.request ?? name) !== name || recent > aim.maxRecent) return false;
          if (skipped++ < aim.skip) return false;
          const text = `${name} from ${socket.process.name} to ${socket.peer.process.name}`;
          world.scheduler.addTraceLine(`fault hits ${text}`);
          act(seen, aim, world);
          resolve(text);
          return true;
        });
      }),
  });
}

export function holdRequest({ socket, isFromServer }: SeenRequest, aim: Aim, world: MixWorld) {
  const { name } = socket.process;
  const release = socket.hold();
  world.during("hold", name, aim.forMs, release);
  if (aim.openings === undefined) return;
  world.requests.afterOpenings(isFromServer ? null : name, aim.openings, () => {
    world.scheduler.after(world.newRandom("hold").below(20), "hold ends", release);
  });
}

/** The time after which a lost response has normally been written. */
function responseMs({ forMs }: Aim): number {
  return Math.min(forMs, 1_000);
}

/** Most polls get nothing, so a hold that aims at a request seldom delays a message. */
const holdDelivery = sharedAction({
  role: "fault",
  summary: "a response that carries a message or a job is delayed",
  precedesEvent: true,
  draw: (random) => ({
    receiver: random.pick(["client", "gateway", "gateway", "gateway", "coordinator"] as const),
    skip: random.below(random.pick([1, 4])),
    forMs: random.between(...random.pick(DURATIONS_MS.slice(1))),
  }),
  describe: ({ receiver, forMs }) =>
    `a response with a message for a ${receiver} is delayed by ${formatDuration(forMs)}`,
  run: ({ receiver, skip, forMs }, world) =>
    new Promise((resolve) => {
      let skipped = 0;
      world.atHealing(() => resolve(false));
      world.requests.armForDelivery((socket) => {
        const { name } = socket.peer.process;
        const isServer = world.deployment.machines.some((machine) => machine.name === name);
        const role = world.requests.hasFetched(socket.peer) ? "coordinator" : "gateway";
        if ((isServer ? role : "client") !== receiver || skipped++ < skip) return false;
        const text = `from ${socket.process.name} to ${name}`;
        world.scheduler.addTraceLine(`fault hits a response ${text}`);
        world.during("hold", name, forMs, socket.hold());
        resolve(text);
        return true;
      });
    }),
});

/** The retry follows at once, so even a short delay lets later requests overtake the first copy. */
const lateRequest = sharedAction<Aim>({
  ...aimed(
    "any",
    "a request arrives after its retry, because only its sender's end was reset",
    (request, duration) => `${request} is delayed by ${duration}, and its sender is disconnected`,
    (request, aim, world) => {
      holdRequest(request, aim, world);
      request.socket.resetOwnEnd();
    },
  ),
  weight: 2,
  draw: (random, setting) => ({
    ...drawAim(random, { ...setting, namedShare: 0.9 }, "any"),
    forMs: random.between(20, random.pick([200, 1_000, 5_000])),
  }),
});

/** The pause may begin before the request is read, or inside its handler. */
const pauseReceiver = aimed(
  "any",
  "a server is suspended as it receives a request",
  (request, duration) => `the server that receives ${request} is suspended for ${duration}`,
  ({ socket: { peer } }, { forMs }, world) => {
    const afterMs = world.newRandom("pause").pick([0, 0, 0, 0.5, 2, 10]);
    world.scheduler.after(afterMs, "pause of a receiver", () => {
      const { process } = peer;
      if (world.isHealed || !process.alive || process.paused) return;
      process.pause();
      world.disturbedMs = Math.min(world.disturbedMs, world.nowMs);
      world.during("pause", process.name, forMs, () => process.resume());
    });
  },
);

export const HOLDS = {
  pause_receiver: sharedAction<Aim>({
    ...pauseReceiver,
    // Overlapping pauses leave no majority that could serve the retry.
    atMost: 2,
    draw: (random, setting) => ({
      ...drawAim(random, { ...setting, namedShare: 0.9 }, "any"),
      forMs: random.between(2_000, 9_000),
    }),
  }),
  hold_delivery: holdDelivery,
  hold_request: aimed(
    "client",
    "a client's request is delayed",
    (request, duration) => `${request} is delayed by ${duration}`,
    holdRequest,
  ),
  hold_forwarded: aimed(
    "server",
    "a request from one server to another is delayed",
    (request, duration) => `${request} is delayed by ${duration}`,
    holdRequest,
  ),
  late_request: lateRequest,
  hold_answer: aimed(
    "any",
    "the response to a request is delayed",
    (request, duration) => `the response to ${request} is delayed by ${duration}`,
    ({ socket }, { forMs }, world) =>
      void world.during("hold", socket.process.name, forMs, socket.peer.hold()),
  ),
  lose_answer: aimed(
    "any",
    "a request arrives, but its connection is reset before the response does",
    (request) => `the response to ${request} is lost`,
    ({ socket }, aim, world) => {
      socket.peer.hold();
      world.during("reset", socket.process.name, responseMs(aim), () => socket.reset());
    },
  ),
  crash_on_answer: aimed(
    "any",
    "a server is killed as it responds to a request",
    (request) => `a server is killed as it responds to ${request}`,
    ({ socket: { peer } }, { forMs }, world) => {
      const { deployment, scheduler } = world;
      const machine = deployment.machines.find(({ process }) => process === peer.process);
      peer.onNextWrite = () => {
        if (world.isHealed || machine === undefined) return;
        peer.hold();
        scheduler.after(0, "crash on answer", () => {
          peer.reset();
          if (machine.process !== peer.process || !machine.running) return;
          world.crash(machine, "kill", forMs);
        });
      };
    },
  ),
};
