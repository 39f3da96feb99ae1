/**
 * This module declares the writes with conditions: `setIf`, `deleteIf` and `renew`. Only programs
 * use them.
 */

import type { Packable } from "../../../base/encoding/msgpack.ts";
import { counted } from "../../../base/text/units.ts";
import type { FieldsOf } from "../../../base/encoding/variants.ts";
import type { ApplyContext } from "../../../consensus/multiraft/state_machine.ts";
import { hasRevision } from "../../../base/collections/revision_set.ts";
import { commandForms, type writeFormats } from "../../../protocol/store_format.ts";
import { refuse, validationRefusal } from "../refusals.ts";
import type { Store } from "../store.ts";
import { keyOf } from "../stored_bytes.ts";
import { keyText } from "../texts.ts";
import { deletion } from "./delete.ts";
import { setResponse, setValue } from "./set.ts";

type SetIf = FieldsOf<typeof writeFormats.setIf.fields>;
type DeleteIf = FieldsOf<typeof writeFormats.deleteIf.fields>;
type Renew = FieldsOf<typeof writeFormats.renew.fields>;

function fenceRefusal({ fenceKey }: DeleteIf): Packable | null {
  return fenceKey === null ? null : validationRefusal(fenceKey, 0, null);
}

/**
 * Returns the refusal for a condition that does not hold, or null if all hold. The fence comes first,
 * because a caller that has lost its lock must not retry with another revision.
 */
function conditionRefusal({ entries }: Store, command: DeleteIf): Packable | null {
  const { key, ifRevision, fenceKey, fenceRevision } = command;
  if (fenceKey !== null && entries.get(keyOf(fenceKey))?.revision !== fenceRevision) {
    return refuse("fenced");
  }
  if (ifRevision === null) return null;
  const revision = entries.get(keyOf(key))?.revision ?? 0;
  return hasRevision(ifRevision, revision) ? null : refuse("revision_differs");
}

export const setIf = {
  kind: "change",
  form: commandForms.setIf,
  logged: ({ key, value }: SetIf) =>
    `set ${keyText(key)} to ${counted(value.length, "byte")} on a condition`,
  validate: (command: SetIf) =>
    validationRefusal(command.key, command.value.length, command.ttlMs) ?? fenceRefusal(command),
  apply: (store: Store, command: SetIf, context: ApplyContext) =>
    conditionRefusal(store, command) ?? setValue(store, command, context),
} as const;

export const deleteIf = {
  kind: "change",
  form: commandForms.deleteIf,
  logged: ({ key }: DeleteIf) => `delete ${keyText(key)} on a condition`,
  validate: (command: DeleteIf) => validationRefusal(command.key, 0, null) ?? fenceRefusal(command),
  apply: (store: Store, command: DeleteIf, context: ApplyContext) =>
    conditionRefusal(store, command) ?? deletion.apply(store, command, context),
} as const;

/** Gives a key a new time to live. The key keeps its revision, and watchers see no change. */
export const renew = {
  kind: "change",
  form: commandForms.renew,
  logged: ({ key }: Renew) => `renew ${keyText(key)}`,
  validate: (command: Renew) =>
    validationRefusal(command.key, 0, command.ttlMs) ?? fenceRefusal(command),
  apply(store: Store, command: Renew, { timeMs }: ApplyContext): Packable {
    const refusal = conditionRefusal(store, command);
    if (refusal !== null) return refusal;
    const revision = store.renew(keyOf(command.key), timeMs + command.ttlMs);
    return revision === null ? refuse("no_such_key") : setResponse.encode({ revision });
  },
} as const;
