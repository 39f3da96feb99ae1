/** This module declares the compare-and-set command, `cas KEY OLD|--absent NEW`. */

import { equalBytes } from "../../../base/encoding/bytes.ts";
import { writeFormats } from "../../../protocol/store_format.ts";
import { change, usageError } from "../../replicated_app/command.ts";
import { counted } from "../../../base/text/units.ts";
import { checkSize, keyFrom, refuse, timeToLive, validationRefusal } from "../refusals.ts";
import { bytesOf, keyOf } from "../stored_bytes.ts";
import type { Store } from "../store.ts";
import { bytesFrom, keyText } from "../texts.ts";
import { setResponse, setValue } from "./set.ts";

const USAGE = "cas KEY OLD|--absent NEW [--ttl 10s]";

export const cas = change({
  ...writeFormats.cas,
  usage: USAGE,
  summary: "set the value only if it is OLD, or if the key is absent",
  flags: ["--ttl"],
  bareFlags: ["--absent"],
  read(typed, base64: boolean) {
    const absent = typed.flags.has("--absent");
    if (typed.args.length !== (absent ? 2 : 3)) throw usageError("cas", `usage: ${USAGE}`);
    const key = keyFrom(typed.args[0], base64);
    const values = typed.args.slice(1).map((text) => bytesFrom(text, base64));
    const old = absent ? null : values[0];
    const value = values[values.length - 1];
    const sizeBytes = value.length + (old?.length ?? 0);
    checkSize("cas", key, "the old and new values together can have", sizeBytes);
    return { key, old, value, ttlMs: timeToLive("cas", typed) };
  },
  text: ({ key }) => `cas ${keyText(key)}`,
  logged: ({ key, value }) => `cas ${keyText(key)} to ${counted(value.length, "byte")}`,
  validate: ({ key, old, value, ttlMs }) =>
    validationRefusal(key, value.length + (old?.length ?? 0), ttlMs),
  apply(store: Store, command, context) {
    const present = store.entries.get(keyOf(command.key))?.value;
    if (command.old === null) {
      return present === undefined ? setValue(store, command, context) : refuse("key_exists");
    }
    if (present === undefined) return refuse("no_such_key");
    if (!equalBytes(bytesOf(present), command.old)) return refuse("value_differs");
    return setValue(store, command, context);
  },
  response: setResponse,
});
