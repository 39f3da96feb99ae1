/**
 * This module lists the commands and responses of the key-value store. Each command is declared in
 * `commands/`.
 */

import { commandForms, responseForms } from "../../protocol/store_format.ts";
import * as app from "../replicated_app/application.ts";
import { cas } from "./commands/cas.ts";
import { deleteIf, renew, setIf } from "./commands/conditional.ts";
import { deleted, deletion } from "./commands/delete.ts";
import { get, valueResponse } from "./commands/get.ts";
import { entriesResponse, list, page } from "./commands/list.ts";
import { outline } from "./commands/outline.ts";
import { postpone } from "./commands/postpone.ts";
import { raise } from "./commands/raise.ts";
import { set, setResponse } from "./commands/set.ts";
import { skip } from "./commands/skip.ts";
import { changes, changesResponse, revision, revisionResponse, watch } from "./commands/watch.ts";
import { reasonOf, refuse, refused } from "./refusals.ts";

/**
 * A command whose only effect is to add an entry with a new timestamp to the log. Every key whose
 * expiry time is at or before that timestamp then expires.
 */
const expire = { kind: "change", form: commandForms.expire, apply: revision.apply } as const;

export const kvApp = new app.Application({
  name: "store",
  commands: {
    set,
    get,
    delete: deletion,
    cas,
    list,
    watch,
    expire,
    revision,
    changes,
    setIf,
    deleteIf,
    renew,
    skip,
    postpone,
    raise,
    page,
    outline,
  },
  responses: {
    refused,
    set: setResponse,
    deleted,
    value: valueResponse,
    entries: entriesResponse,
    revision: revisionResponse,
    changes: changesResponse,
    requests: responseForms.requests,
    page: responseForms.page,
    outline: responseForms.outline,
  },
  refuse,
  reasonOf,
});

export type Request = app.RequestOf<typeof kvApp>;
export type Command = app.CommandOf<typeof kvApp>;
export type Query = app.QueryOf<typeof kvApp>;
export type KvResponse = app.ResponseOf<typeof kvApp>;
