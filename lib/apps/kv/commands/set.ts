/** This module declares the `set KEY VALUE` command. */

import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { ApplyContext } from "../../../consensus/multiraft/state_machine.ts";
import { responseForms, writeFormats } from "../../../protocol/store_format.ts";
import { change, ResponseForm } from "../../replicated_app/command.ts";
import { counted } from "../../../base/text/units.ts";
import { checkSize, keyFrom, refuse, timeToLive, validationRefusal } from "../refusals.ts";
import { keyOf } from "../stored_bytes.ts";
import type { Store } from "../store.ts";
import { bytesFrom, bytesJson, keyText } from "../texts.ts";

export const setResponse = ResponseForm.of(responseForms.set, {
  lines: () => ["ok"],
  json: ({ revision }, { key }: { readonly key: Uint8Array }, base64: boolean) => {
    return { ...bytesJson("key", key, base64), revision };
  },
});

interface SetCommand {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The time to live, or null if the key does not expire. */
  readonly ttlMs: number | null;
}

export function setValue(store: Store, command: SetCommand, { timeMs }: ApplyContext): Packable {
  const { key, value, ttlMs } = command;
  const revision = store.set(keyOf(key), value, ttlMs === null ? null : timeMs + ttlMs);
  return revision === null ? refuse("storage_full") : setResponse.encode({ revision });
}

export const set = change({
  ...writeFormats.set,
  usage: "set KEY VALUE [--ttl 10s]",
  summary: "set a value; with --ttl it expires",
  flags: ["--ttl"],
  read(typed, base64: boolean) {
    const key = keyFrom(typed.args[0], base64);
    const value = bytesFrom(typed.args[1], base64);
    checkSize("set", key, "a value can have", value.length);
    return { key, value, ttlMs: timeToLive("set", typed) };
  },
  text: ({ key }) => `set ${keyText(key)}`,
  logged: ({ key, value }) => `set ${keyText(key)} to ${counted(value.length, "byte")}`,
  validate: ({ key, value, ttlMs }) => validationRefusal(key, value.length, ttlMs),
  apply: setValue,
  response: setResponse,
});
