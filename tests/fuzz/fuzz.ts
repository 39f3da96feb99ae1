/**
 * This fuzzer feeds decoders with inputs that are almost valid. An input that a decoder refuses in
 * a new way is kept and mutated further, so that the fuzzer gets past one check after another.
 * Equal seeds give equal inputs.
 */

import { concatBytes } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { pack, type Packable, unpack } from "../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../lib/base/prng.ts";
import { processorMs } from "../support/processor_time.ts";

/** A decoder of bytes or of MessagePack values. */
export interface Target {
  readonly name: string;
  /** The initial inputs. They are bytes if `decode` takes bytes. */
  readonly seeds: readonly Packable[];
  readonly takes: "bytes" | "values";
  /** The decoder, which may throw only `TrilogError`. */
  readonly decode: (input: Packable) => unknown;
}

export interface Finding {
  readonly target: string;
  /** The input in MessagePack, as hexadecimal digits. */
  readonly input: string;
  readonly fault: string;
}

/** The maximum number of inputs that are kept for each target. */
const MAX_CORPUS_SIZE = 256;
/** An input that takes more processor time than this to decode counts as a fault. */
const SLOW_MS = 2_000;

const ODD_VALUES: readonly Packable[] = [
  null,
  true,
  -1,
  0,
  1,
  2,
  0.5,
  255,
  65_535,
  2 ** 31,
  2 ** 32,
  Number.MAX_SAFE_INTEGER,
  "",
  "a",
  "constructor",
  "\u0000\u001b[2J",
  "x".repeat(300),
  [],
  [[]],
  {},
  { a: 1 },
  new Uint8Array(0),
  new Uint8Array(70),
];

/** Runs `count` inputs, divided among the targets. */
export async function fuzz(
  targets: readonly Target[],
  count: number,
  seed: number,
): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const [at, target] of targets.entries()) {
    const random = new Prng(seed * 1_000 + at);
    const corpus = [...target.seeds];
    const outcomes = new Set<string>();
    for (let round = 0; round < count / targets.length; round += 1) {
      const base = random.pick(corpus);
      const input = round < target.seeds.length
        ? target.seeds[round]
        : mutate(random, base, target);
      const startedMs = processorMs();
      const outcome = await outcomeOf(target, input);
      const slow = processorMs() - startedMs > SLOW_MS;
      if (outcome.fault !== null || slow) {
        const fault = outcome.fault ?? `it took longer than ${SLOW_MS} ms`;
        findings.push({ target: target.name, input: pack(input).toHex(), fault });
        break;
      }
      if (outcomes.has(outcome.kind)) continue;
      outcomes.add(outcome.kind);
      if (corpus.length < MAX_CORPUS_SIZE) corpus.push(input);
      else corpus[random.below(MAX_CORPUS_SIZE)] = input;
    }
  }
  return findings;
}

async function outcomeOf(
  target: Target,
  input: Packable,
): Promise<{ readonly kind: string; readonly fault: string | null }> {
  try {
    await target.decode(input);
    return { kind: "taken", fault: null };
  } catch (thrown) {
    if (thrown instanceof TrilogError) {
      return { kind: thrown.message.replaceAll(/\d+/g, "#"), fault: null };
    }
    const fault = thrown instanceof Error ? thrown.stack ?? thrown.message : String(thrown);
    return { kind: "fault", fault };
  }
}

function mutate(random: Prng, input: Packable, { takes }: Target): Packable {
  let result = input;
  for (let change = random.between(1, 3); change > 0; change -= 1) {
    result = takes === "bytes"
      ? mutateBytes(random, result as Uint8Array)
      : mutateValue(random, result);
  }
  return result;
}

function mutateBytes(random: Prng, bytes: Uint8Array): Uint8Array {
  const at = random.below(bytes.length + 1);
  const length = random.below(9);
  const noise = Uint8Array.from(
    { length },
    () => random.pick([0, 1, 0x7f, 0x80, 0xff, random.below(256)]),
  );
  const [rest, shorter] = [bytes.subarray(at), bytes.subarray(at + length)];
  // Truncate, insert, delete or overwrite bytes.
  const behind = [[], [noise, rest], [shorter], [noise, shorter]][random.below(4)];
  return concatBytes([bytes.subarray(0, at), ...behind]);
}

/** Mutates the value or, more often, something inside it. */
function mutateValue(random: Prng, value: Packable): Packable {
  if (value instanceof Uint8Array && random.chance(0.7)) return mutateBytes(random, value);
  if (!Array.isArray(value) || random.chance(0.1)) return random.pick(ODD_VALUES);
  const items = [...value as readonly Packable[]];
  const at = random.below(items.length + 1);
  const choice = random.below(10);
  if (choice === 0) items.splice(at, 1);
  else if (choice <= 3 || at === items.length) items.splice(at, 0, random.pick(ODD_VALUES));
  else items[at] = mutateValue(random, items[at]);
  return items;
}

/** Decodes the input of a finding. */
export function inputOf(finding: Finding): Packable {
  return unpack(Uint8Array.fromHex(finding.input));
}
