/**
 * Clients of the store and of the bank that record what they do, for `trilog check`: the invocation
 * before the request is sent, its outcome after the answer.
 *
 * Commands that the checker's models do not have (lists, histories, members) are not recorded. A
 * command with a request id of the user's own may repeat an earlier one, so its outcome is recorded
 * as unknown.
 */

import { textOf } from "../../base/bytes.ts";
import type { ErrorCode } from "../../base/errors.ts";
import { formatCents } from "../../apps/bank/amounts.ts";
import type { Request as AtmRequest } from "../../apps/bank/application.ts";
import { AtmClient, type BankOutcome } from "../../apps/bank/client.ts";
import type { Request as KvRequest } from "../../apps/kv/application.ts";
import { KvClient, type KvClientOptions, type KvOutcome } from "../../apps/kv/client.ts";
import type { AppClientOptions } from "../../apps/replicated_app/client.ts";
import type { CommonRequest } from "../../apps/replicated_app/common.ts";
import type { Value } from "../check/values.ts";
import type { RecordFile } from "./deno_record_file.ts";

/** An operation in the words of a model. */
interface Recordable {
  readonly f: string;
  readonly key?: string;
  readonly value?: Value;
}

type Known = { readonly type: "ok"; readonly value: Value } | {
  readonly type: "fail";
  /** Null: a comparison failed. */
  readonly error: string | null;
};

/** One client in a history; it has one operation under way at a time. */
class RecordedClient {
  private name: string;

  constructor(private readonly file: RecordFile) {
    this.name = file.newClient();
  }

  /** `operation`: null where it is not recorded; `known`: null where the outcome is not known. */
  async record<Outcome>(
    request: object,
    operation: Recordable | null,
    run: () => Promise<Outcome>,
    known: (outcome: Outcome) => Known | null,
  ): Promise<Outcome> {
    if (operation === null) return await run();
    const open = this.file.recorder.invoke({ process: this.name, ...operation });
    const outcome = await run();
    const repeats = "requestId" in request && request.requestId !== null;
    const result = repeats ? null : known(outcome);
    if (result === null) {
      open.info();
      // Its operation may still take effect: what follows is done by another client.
      this.name = this.file.newClient();
    } else if (result.type === "ok") open.ok(result.value);
    else open.fail(result.error ?? undefined);
    return outcome;
  }
}

type KvAsked = KvRequest | CommonRequest;

export class RecordedKvClient extends KvClient {
  private readonly client: RecordedClient;

  constructor(options: KvClientOptions, file: RecordFile) {
    super(options);
    this.client = new RecordedClient(file);
  }

  override async run(request: KvAsked): Promise<KvOutcome> {
    if ("ttlMs" in request && request.ttlMs !== null) return expiring(request);
    const run = () => super.run(request);
    return await this.client.record(request, kvOperation(request), run, kvOutcome);
  }
}

function kvOperation(request: KvAsked): Recordable | null {
  switch (request.op) {
    case "get":
    case "delete":
      return { f: request.op, key: valueText(request.key) };
    case "set":
      return { f: "set", key: valueText(request.key), value: valueText(request.value) };
    case "cas": {
      const old = request.old === null ? null : valueText(request.old);
      return { f: "cas", key: valueText(request.key), value: [old, valueText(request.value)] };
    }
    default:
      return null;
  }
}

function expiring({ op }: KvAsked): KvOutcome {
  const message = `Cannot record ${op}: the checker has no model of --ttl`;
  return { ok: false, failure: { op, code: "invalid_argument", message } };
}

function kvOutcome(outcome: KvOutcome): Known | null {
  if (outcome.ok) {
    const { answer } = outcome;
    if (answer.kind === "value") return { type: "ok", value: valueText(answer.entry.value) };
    return { type: "ok", value: answer.kind === "deleted" ? answer.existed : null };
  }
  const { op, code } = outcome.failure;
  if (code === "no_such_key" && op === "get") return { type: "ok", value: null };
  return failure(code, ["value_differs", "no_such_key", "key_exists"].includes(code));
}

/** Bytes as text; different bytes are different texts. */
function valueText(bytes: Uint8Array): string {
  const base64 = () => `base64:${bytes.toBase64()}`;
  try {
    const text = textOf(bytes);
    return text.startsWith("base64:") ? base64() : text;
  } catch {
    return base64();
  }
}

export class RecordedAtmClient extends AtmClient {
  private readonly client: RecordedClient;

  constructor(options: AppClientOptions, file: RecordFile) {
    super(options);
    this.client = new RecordedClient(file);
  }

  override async run(request: AtmRequest | CommonRequest): Promise<BankOutcome> {
    const run = () => super.run(request);
    return await this.client.record(request, atmOperation(request), run, atmOutcome);
  }
}

function atmOperation(request: AtmRequest | CommonRequest): Recordable | null {
  switch (request.op) {
    case "deposit":
    case "withdraw":
      return { f: request.op, key: request.account, value: formatCents(request.cents) };
    case "transfer": {
      const { from, to, cents } = request;
      return { f: "transfer", value: { from, to, amount: formatCents(cents) } };
    }
    case "balance":
      return { f: "balance", key: request.account };
    default:
      return null;
  }
}

function atmOutcome(outcome: BankOutcome): Known | null {
  if (!outcome.ok) return failure(outcome.failure.code, false);
  const { request, answer } = outcome;
  if (answer.kind === "balance") {
    const balance = formatCents(answer.balanceCents);
    return { type: "ok", value: request.op === "balance" ? balance : { balance } };
  }
  if (answer.kind !== "transferred") return null;
  const { fromCents, toCents } = answer;
  const value = { fromBalance: formatCents(fromCents), toBalance: formatCents(toCents) };
  return { type: "ok", value };
}

function failure(code: ErrorCode, compared: boolean): Known | null {
  if (code === "outcome_unknown") return null;
  return { type: "fail", error: compared ? null : code };
}
