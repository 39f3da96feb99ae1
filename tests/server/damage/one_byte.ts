/**
 * One byte of a lone server's directory goes bad while it runs. The same history then ends once with a
 * clean stop and once with a kill. Every loss must be reported, and the stop must lose no more.
 */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { DamagedServer } from "./damaged_server.ts";

/** The findings with which `explain` reports damaged data. */
const DAMAGE = ["log_corrupt", "partition_unavailable"];
/** The last time is long enough for the scrubber to read the newest segments. */
const DELAYS_MS = [0, 2_000, 65_000];
const EVERYTHING = ["everything"];

/** Most files are small or unused, so the choice gives each kind of file the same chance, and segments more. */
function choosePlace({ machine: { disk } }: DamagedServer, random: Prng) {
  const files = disk.durableFiles().map(({ path }) => ({
    path,
    bytes: disk.contentOf(path).cached,
  }))
    .filter(({ bytes }) => bytes.length > 0);
  const kinds = Map.groupBy(files, ({ path }) => path.replaceAll(/\d+/g, ""));
  const segments = files.filter(({ path }) => path.endsWith(".segment"));
  const used = segments.filter(({ bytes }) => bytes.length > 2_000);
  const candidates = random.chance(0.5) ? used : random.pick([segments, ...kinds.values()]);
  const { path, bytes } = random.pick(candidates);
  // The journal is mostly padding.
  const positions = [...bytes.keys()].filter((at) => bytes[at] !== 0 || !path.includes("journal"));
  return {
    path,
    position: random.chance(0.2)
      ? random.below(Math.min(bytes.length, 200))
      : random.pick(positions),
  };
}

/** Returns what is lost after the operator has followed the advice. */
async function lossesAfter(seed: number, end: "stop" | "kill") {
  const random = new Prng(seed);
  const server = await DamagedServer.start(seed, {
    segmentBytes: random.pick([4_096, 65_536]),
    managerSegmentBytes: random.pick([2_048, 65_536]),
    journalBytes: random.pick([0, 2 ** 20, 2 ** 20]),
  });
  await server.write();
  for (let restarts = random.below(3); restarts > 0; restarts -= 1) {
    assert(await server.restart(random.pick(["stop", "kill"])));
    if (random.chance(0.7)) await server.write();
  }
  const place = choosePlace(server, random);
  const delayMs = random.pick(DELAYS_MS);
  const story = `${place.path} at ${place.position}, ${end} after ${delayMs} ms`;
  server.damage(place);
  await server.cluster.run(delayMs);
  if (!await server.restart(end)) {
    const { message } = server.exits.at(-1)!;
    assert(message.includes(place.path), `${story}: ${message}`);
    return { story, losses: EVERYTHING };
  }
  const currentLosses = server.watchLosses();
  const unreadable = await currentLosses();
  if (unreadable.length === 0) return { story, losses: [] };
  const findings = await server.findings();
  assert(
    findings.some((code) => DAMAGE.includes(code)),
    `${story}: ${unreadable} with ${findings}`,
  );
  await server.salvage();
  return { story: `${story} (${findings})`, losses: await currentLosses() };
}

/** Returns the story of the seed, and the numbers of losses. */
export async function oneDamagedByte(seed: number) {
  const [stop, kill] = [await lossesAfter(seed, "stop"), await lossesAfter(seed, "kill")];
  if (kill.losses !== EVERYTHING) {
    const further = stop.losses.filter((loss) => !kill.losses.includes(loss));
    assertEquals(further, [], `${stop.story} loses more than ${kill.story}`);
  }
  return { stop, kill };
}
