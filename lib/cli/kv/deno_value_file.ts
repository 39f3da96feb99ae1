/** `trilog kv --value-file` takes the value of a write from a file, so that its bytes stay as they are. */

import { language } from "../../apps/kv/client.ts";
import { concatBytes } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { formatSize } from "../../base/text/units.ts";
import { attempt } from "../../terminal/system_errors.ts";
import type { KvContext } from "./kv.ts";

const STANDARD_INPUT = "-";

/** Returns the context with the file's bytes, and with an empty word in the place of the value. */
export async function withValueFile(context: KvContext): Promise<KvContext> {
  const { flags: { valueFile }, words, terminal } = context;
  if (valueFile === undefined) return context;
  if (!["set", "cas"].includes(words[0]?.toLowerCase()) || language.words(words).ok) {
    const reason = "it replaces the last value of set or cas, as in `set KEY --value-file FILE`";
    throw new TrilogError("usage", `Cannot use --value-file: ${reason}`);
  }
  const [name, source] = valueFile === STANDARD_INPUT
    ? ["standard input", terminal.stdin]
    : [valueFile, openFile(valueFile)];
  return { ...context, words: [...words, ""], value: await readValue(source, name) };
}

function openFile(path: string): ReadableStream<Uint8Array> {
  const file = attempt("usage", `read ${path}`, () => Deno.openSync(path));
  if (!file.statSync().isDirectory) return file.readable;
  file.close();
  throw new TrilogError("usage", `Cannot read ${path}: it is a directory`);
}

/** The input may be endless, so reading stops at the limit. */
async function readValue(source: ReadableStream<Uint8Array>, name: string): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let sizeBytes = 0;
  for await (const chunk of source) {
    chunks.push(chunk);
    sizeBytes += chunk.length;
    if (sizeBytes <= limits.valueBytes) continue;
    const reason = `a value can have at most ${formatSize(limits.valueBytes)}`;
    throw new TrilogError("value_too_large", `Cannot store ${name}: ${reason}`);
  }
  return concatBytes(chunks);
}
