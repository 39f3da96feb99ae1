/**
 * From the frame of a request to the frame of its response: each api has one handler, and the
 * versions that are offered to clients are those of the apis that have one.
 */

import { releaseBuffer } from "../../base/buffer_pool.ts";
import { TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL, HIGHEST_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import type { ClientOrigin } from "../../consensus/net/client_origin.ts";
import type { ManagerRequests } from "../access/delegation.ts";
import type { AnyApi } from "./api.ts";
import { kafkaError, KafkaRefusal } from "./error_codes.ts";
import {
  apiNameOf,
  isSpoken,
  readRequestBody,
  readRequestHeader,
  type RequestHeader,
  writeResponse,
} from "./frames.ts";
import { type ApiName, apis, type KafkaRequest, type KafkaResponse } from "./messages/mod.ts";
import type { TopicRight } from "./host.ts";
import type { Login } from "./login.ts";
import type { ProduceOrder } from "./parts.ts";
import type { RequestTickets } from "./tickets.ts";
import { WireReader, WireWriter } from "./wire.ts";

/** What a client may ask for before it has logged in. */
const openApis: readonly ApiName[] = ["ApiVersions", "SaslHandshake", "SaslAuthenticate"];

/** The connection that a request came on. */
export interface KafkaPeer {
  /** The client's address, without its port. */
  readonly host: string;
  /** Decides which addresses of the brokers the client is told. */
  readonly origin: ClientOrigin;
  /** Aborted when the connection ends: nothing needs to be awaited for it then. */
  readonly signal: AbortSignal;
  readonly login: Login;
  /** Of what it produces. */
  readonly order: ProduceOrder;
  /** The managers as the client reaches them: they judge by its rights, and note its acts. */
  readonly managers: ManagerRequests;
  /** Who coordinates groups, in the same way. */
  readonly groups: ManagerRequests;
  /** Whether the client has a right for a topic; `*` is the whole cluster. */
  allows(right: TopicRight, topic: string): boolean;
  /** Enters what the broker did for the client by itself into the audit log; never rejects. */
  note(act: string, outcome: "done" | "not_authorized"): Promise<void>;
}

/** Throws a refusal where the client lacks a right for a topic. */
export function requireRight({ peer }: RequestContext, right: TopicRight, topic: string): void {
  if (peer.allows(right, topic)) return;
  const state = `the user has no right ${right} for it`;
  throw new KafkaRefusal(kafkaError.topicAuthorizationFailed, `Cannot use ${topic}: ${state}`);
}

/** Closes the connection if its login has ended while a request waited; the client then logs in again. */
export function requireLogin({ login }: KafkaPeer): void {
  if (!login.isMissing) return;
  throw new TrilogError("unauthorized", "Cannot answer Kafka client: it has to log in, by SASL");
}

export interface RequestContext {
  readonly version: number;
  /** What the client calls itself; null where it has no name. */
  readonly clientId: string | null;
  readonly peer: KafkaPeer;
  /** Takes bytes that were read for this response alone: their buffers are used again after it. */
  readonly spent?: Uint8Array[];
  /** Undefined where the request did not come through a connection. */
  readonly tickets?: RequestTickets | undefined;
}

/**
 * Carries a request out. Failures that the protocol can express are part of the response; a throw
 * closes the connection. Null where the client expects no response.
 */
export type Handler<Name extends ApiName> = (
  request: KafkaRequest<Name>,
  context: RequestContext,
) => Promise<KafkaResponse<Name> | null> | KafkaResponse<Name> | null;

/** ApiVersions is answered by the dispatcher itself. */
export type Handlers = { readonly [Name in Exclude<ApiName, "ApiVersions">]?: Handler<Name> };

export class Dispatcher {
  private readonly handlers: { readonly [Name in ApiName]?: Handler<Name> };

  /**
   * `level`: the cluster's, default: that of this build. Clients must be offered the same versions by every
   * broker. `isAnother`: whether a client takes this broker for another one, and has to look for it again.
   */
  constructor(
    handlers: Handlers,
    private readonly level = () => HIGHEST_LEVEL,
    isAnother: (meant: KafkaRequest<"ApiVersions">) => boolean = () => false,
  ) {
    const { rebootstrapRequired, none } = kafkaError;
    this.handlers = {
      ...handlers,
      ApiVersions: (meant) => this.apiVersions(isAnother(meant) ? rebootstrapRequired : none),
    };
  }

  /**
   * The response to a request, as a frame with its length; null where the client expects none.
   * Throws `malformed`, `unsupported_version` or `unauthorized` for what no response can answer: the
   * connection is to be closed then, as Kafka does.
   */
  async respond(
    frame: Uint8Array,
    peer: KafkaPeer,
    tickets?: RequestTickets,
  ): Promise<Uint8Array | null> {
    if (peer.login.takesBareMessages) return bareFrame(await peer.login.answer(frame));
    const reader = new WireReader(frame, limits.clientFrameValues);
    const header = readRequestHeader(reader);
    const name = apiNameOf(header.key);
    if (name === "ApiVersions" && !isSpoken(name, header.version)) {
      const response = this.apiVersions(kafkaError.unsupportedVersion);
      return writeResponse(name, { ...header, version: 0 }, response);
    }
    if (name === undefined || !(name in this.handlers) || !isSpoken(name, header.version)) {
      const state = `version ${header.version} of ${
        name ?? `api ${header.key}`
      } is not spoken here`;
      throw new TrilogError("unsupported_version", `Cannot answer Kafka client: ${state}`);
    }
    if (!openApis.includes(name)) requireLogin(peer);
    return await this.carryOut(name, header, reader, peer, tickets);
  }

  private async carryOut(
    name: ApiName,
    header: RequestHeader,
    reader: WireReader,
    peer: KafkaPeer,
    tickets: RequestTickets | undefined,
  ): Promise<Uint8Array | null> {
    const { clientId, request } = readRequestBody(reader, name, header.version);
    const handler = this.handlers[name] as Handler<ApiName>;
    const spent: Uint8Array[] = [];
    const context = { version: header.version, clientId, peer, spent, tickets };
    const response = await handler(request, context);
    const frame = response === null ? null : writeResponse(name, header, response);
    spent.forEach(releaseBuffer);
    return frame;
  }

  private apiVersions(errorCode: number): KafkaResponse<"ApiVersions"> {
    const names = Object.keys(this.handlers) as ApiName[];
    const level = this.level();
    const apiKeys = names.flatMap((name) => {
      const { key, versions, atLevel1 }: AnyApi = apis[name];
      const offered = level <= FIRST_LEVEL ? atLevel1 : versions;
      if (offered === undefined) return [];
      const [minVersion, maxVersion] = offered;
      return [{ apiKey: key, minVersion, maxVersion }];
    });
    return { errorCode, apiKeys: apiKeys.sort((left, right) => left.apiKey - right.apiKey) };
  }
}

/** A message of a login, with its length and nothing more. */
function bareFrame(message: Uint8Array): Uint8Array {
  const writer = new WireWriter();
  writer.raw(message);
  return writer.finishFrame();
}
