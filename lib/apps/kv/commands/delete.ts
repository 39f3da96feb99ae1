/** This module declares the `delete KEY` command. */

import { responseForms, writeFormats } from "../../../protocol/store_format.ts";
import { change, ResponseForm } from "../../replicated_app/command.ts";
import { keyFrom, validationRefusal } from "../refusals.ts";
import { keyOf } from "../stored_bytes.ts";
import type { Store } from "../store.ts";
import { bytesJson, keyText } from "../texts.ts";

export const deleted = ResponseForm.of(responseForms.deleted, {
  lines: ({ existed }) => [existed ? "deleted" : "there was none"],
  json: ({ existed }, { key }: { readonly key: Uint8Array }, base64: boolean) => {
    return { ...bytesJson("key", key, base64), existed };
  },
});

/** The name differs from the command because `delete` is a reserved word. */
export const deletion = change({
  ...writeFormats.delete,
  usage: "delete KEY",
  summary: "delete a key",
  read: ({ args }, base64: boolean) => ({ key: keyFrom(args[0], base64) }),
  text: ({ key }) => `delete ${keyText(key)}`,
  validate: ({ key }) => validationRefusal(key, 0, null),
  apply(store: Store, command) {
    const key = keyOf(command.key);
    const existed = store.entries.get(key) !== undefined;
    if (existed) store.delete(key, "delete");
    return deleted.encode({ existed });
  },
  response: deleted,
});
