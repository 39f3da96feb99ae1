/** This module declares the faults that kill, stop or pause the programs of workloads. */

import { formatDuration } from "../../../../base/text/units.ts";
import { PROGRAM_ROLES, type ProgramRole } from "../programs.ts";
import { sharedAction } from "../workload.ts";
import { drawDuration } from "./machines.ts";

const NOUNS: Readonly<Record<ProgramRole, string>> = {
  worker: "a worker",
  consumer: "a consumer",
  holder: "a program that takes locks",
  producer: "a producer",
};
const VERBS = { kill: "is killed", stop: "is stopped", pause: "is paused" } as const;

function programFault(role: ProgramRole) {
  return sharedAction({
    role: "fault",
    summary: `${NOUNS[role]} dies, stops or is paused`,
    weight: 2,
    appliesTo: ({ programs }) => programs.includes(role),
    draw: (random) => ({
      number: random.below(12),
      how: random.pick(["kill", "stop", "pause"] as const),
      forMs: drawDuration(random),
    }),
    describe: ({ how, forMs }) => `${NOUNS[role]} ${VERBS[how]} for ${formatDuration(forMs)}`,
    run({ number, how, forMs }, world) {
      const programs = world.programs.filter(({ definition }) => definition.role === role);
      const program = programs[number % programs.length];
      const process = program?.session?.process;
      if (process === undefined) return false;
      if (how === "pause") process.pause();
      else if (how === "kill") program.kill(forMs);
      else void program.stop(forMs);
      world.during(`${how}_program`, process.name, forMs, () => process.resume());
      return process.name;
    },
  });
}

export const PROGRAM_FAULTS = Object.fromEntries(
  PROGRAM_ROLES.map((role) => [role, programFault(role)]),
);
