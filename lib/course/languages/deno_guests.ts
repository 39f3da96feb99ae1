/** This module runs in the player, and loads a Go or Python submission as a function `make`. */

import { dirname, join } from "@std/path";
import { listed } from "../../base/text/listed.ts";
import type { Random } from "../../base/prng.ts";
import type { ApplyMessage, Peer, Persister } from "../../consensus/embedded/mod.ts";
import { readFiles } from "./deno_files.ts";
import { GoInstance, MODULE_FILE } from "./go/instance.ts";
import { durationsWithoutUnit } from "./go/time_units.ts";
import type { Guest } from "./guest.ts";
import { GuestServer, type Surroundings } from "./guest_server.ts";
import { PythonGuest, PythonProcess } from "./python/bridge.ts";

/** What the player offers to guests. */
export interface GuestHost extends Pick<Surroundings, "folder" | "onSuspicion" | "onFinding"> {
  /** The path of the module with the Raft, inside `folder`. */
  readonly entry: string;
  readonly print: (line: string) => void;
  /** Writes a line to the standard output, and blocks until one arrives on the standard input. */
  readonly exchange: (line: string) => string;
}

const MAX_NAMED_LINES = 3;

interface Options {
  readonly clock: Surroundings["clock"];
  readonly random: Random;
  readonly leaseMs: number;
}

export interface LoadedGuests {
  make(
    peers: readonly Peer[],
    me: number,
    persister: Persister,
    apply: (message: ApplyMessage) => void,
    options: Options,
  ): GuestServer;
  /** Returns the processor time of the process that runs the guests, if that is not the player. */
  processorMs(): number | null;
}

/** Throws a `GuestError` if the submission cannot be loaded. */
export function loadGuests(language: "go" | "python", host: GuestHost): LoadedGuests {
  const makerOf =
    (newGuest: (me: number, options: Options) => Guest): LoadedGuests["make"] =>
    (peers, me, persister, apply, options) => {
      const surroundings = { ...host, peers, me, persister, apply, clock: options.clock };
      return new GuestServer(newGuest(me, options), surroundings);
    };
  if (language === "go") {
    const module = new WebAssembly.Module(Deno.readFileSync(join(host.folder, MODULE_FILE)));
    const lines = linesWithoutUnit(host);
    const make = makerOf((_, { random }) => {
      const guest = new GoInstance({ ...host, module }, random);
      if (lines.length > 0) {
        const text = `a duration has no unit at ${listed(lines)}: ${guest.hints.timeUnit}`;
        host.onFinding({ kind: "warning", text });
      }
      return guest;
    });
    return { make, processorMs: () => null };
  }
  const process = new PythonProcess(host);
  // A syntax error is thus reported once, before any scenario.
  process.ask({ kind: "load" });
  return {
    make: makerOf((me, { random, leaseMs }) => new PythonGuest(process, me, random, leaseMs)),
    processorMs: () => process.ask({ kind: "usage" }).processorMs!,
  };
}

function linesWithoutUnit({ folder, entry }: GuestHost): string[] {
  const isInPackage = (path: string) =>
    /(?<!_test)\.go$/i.test(path) && dirname(join(folder, path)) === dirname(entry);
  return durationsWithoutUnit(readFiles(folder, isInPackage)).slice(0, MAX_NAMED_LINES);
}
