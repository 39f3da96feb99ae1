/**
 * This module decodes a request frame, calls the handler of its API, and encodes the response
 * frame. It also answers ApiVersions, which offers exactly the APIs that have a handler.
 */

import { releaseBuffer } from "../../base/encoding/buffer_pool.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { ClientOrigin } from "../../consensus/net/addresses/client_origin.ts";
import { CLUSTER } from "../../protocol/access/access.ts";
import type { ManagerRequests } from "../../protocol/access/delegation.ts";
import type { AnyApi } from "./wire/api.ts";
import type { RecentMap } from "../../base/collections/lru.ts";
import type { AbortMarkers } from "./fetch/abort_markers.ts";
import { kafkaError, KafkaRefusal } from "./wire/error_codes.ts";
import { FEATURE_FIELDS } from "./cluster/features.ts";
import {
  apiNameOf,
  isSupported,
  readClientIdIfValid,
  readRequestBody,
  readRequestHeader,
  writeResponse,
} from "./wire/frames.ts";
import { type ApiName, apis, type KafkaRequest, type KafkaResponse } from "./messages/mod.ts";
import type { ResponsePath } from "../../broker/fetch/fetching.ts";
import type { OffsetOrder } from "./groups/offset_order.ts";
import type { TopicPermission } from "./host.ts";
import { LibrdkafkaRecovery } from "./transactions/librdkafka_recovery.ts";
import type { Login } from "./security/login.ts";
import type { ProduceOrder } from "./time_slicing.ts";
import type { RequestTickets } from "./transactions/tickets.ts";
import { WireReader, WireWriter } from "./wire/wire.ts";
import { ReceivedRequest, UNIDENTIFIED } from "../../base/requests/received_request.ts";
import type { StallMonitor } from "../../base/requests/stall_monitor.ts";
import { API_EFFECTS } from "./effects.ts";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";

/** The APIs that a client may use before it has logged in. */
const apisBeforeLogin: readonly ApiName[] = ["ApiVersions", "SaslHandshake", "SaslAuthenticate"];

/** The client connection on which a request arrived. */
export interface KafkaPeer {
  /** The client's address, without its port. */
  readonly host: string;
  /** Determines which addresses of the brokers are advertised to the client. */
  readonly origin: ClientOrigin;
  /** Aborted when the connection closes, so that handlers can stop waiting. */
  readonly signal: AbortSignal;
  readonly login: Login;
  readonly stalls: StallMonitor;
  /** It is set in the view of the connection that the handler of an administrative change gets. */
  readonly received?: ReceivedRequest;
  /** Whether an administrative change is in progress, which needs to know of a disconnect. */
  isChanging?: boolean;
  /** Keeps the connection's Produce requests in order. */
  readonly order: ProduceOrder;
  /** Reports when a response has been sent. The connection sets it when it starts. */
  responsePath?: ResponsePath;
  /** The name that the client has reported in ApiVersions (KIP-511). */
  softwareName?: string;
  /** It is set if that software is librdkafka 2. */
  librdkafka?: LibrdkafkaRecovery | null;
  /** It is created by the first fetch that meets offsets without a message. */
  abortMarkers?: AbortMarkers;
  /** The TxnOffsetCommit requests that await a retry, by the subject of their tickets. */
  offsetOrders?: RecentMap<string, OffsetOrder>;
  /**
   * Sends requests to the managers on behalf of the client. The managers check the client's
   * permissions and record its operations in the audit log.
   */
  readonly managers: ManagerRequests;
  /** Sends requests to the group coordinators on behalf of the client. */
  readonly groups: ManagerRequests;
  /**
   * Returns whether the client has a permission for a topic. The topic `*` means the whole cluster.
   */
  allows(right: TopicPermission, topic: string): boolean;
  /**
   * Records an operation in the audit log. It is used for operations that the broker itself
   * performed for the client. Never rejects.
   */
  audit(action: string, outcome: "done" | "not_authorized"): Promise<void>;
}

/** Throws a {@link KafkaRefusal} if the client lacks the permission for the topic. */
export function requirePermission(
  { peer }: RequestContext,
  right: TopicPermission,
  topic: string,
): void {
  if (peer.allows(right, topic)) return;
  const reason = `the user does not have the ${right} permission for this topic`;
  throw new KafkaRefusal(kafkaError.topicAuthorizationFailed, `Cannot use ${topic}: ${reason}`);
}

/** Throws a {@link KafkaRefusal} unless the client may administer the whole cluster. */
export function requireClusterAdmin({ peer }: RequestContext, action: string): void {
  if (peer.allows("admin", CLUSTER)) return;
  const message = `Cannot ${action}: the user does not have the admin permission for all topics`;
  throw new KafkaRefusal(kafkaError.clusterAuthorizationFailed, message);
}

/**
 * Throws if the client is not logged in, for example because its login was revoked while a request
 * waited. The error closes the connection, and the client logs in again.
 */
export function requireLogin({ login }: KafkaPeer): void {
  if (!login.isRequired) return;
  throw new TrilogError(
    "unauthorized",
    "Cannot answer Kafka client: the client must log in with SASL",
  );
}

export interface RequestContext {
  readonly version: number;
  /** The client id from the request header, or null if the client sent none. */
  readonly clientId: string | null;
  readonly peer: KafkaPeer;
  /**
   * Collects the buffers that were read only for this response. They are returned to the pool once
   * the response is encoded.
   */
  readonly buffersToRelease?: Uint8Array[];
  /**
   * The request's tickets, which distinguish a current transactional request from a delayed one
   * (see `tickets.ts`). The field is undefined if the request did not arrive on a connection.
   */
  readonly tickets?: RequestTickets | undefined;
}

/**
 * Handles a request and returns its response, or null if the client expects none. Errors that the
 * protocol can express belong in the response. A thrown error closes the connection.
 */
export type Handler<Name extends ApiName> = (
  request: KafkaRequest<Name>,
  context: RequestContext,
) => Promise<KafkaResponse<Name> | null> | KafkaResponse<Name> | null;

/** The handlers by API name. The dispatcher itself answers ApiVersions. */
export type Handlers = { readonly [Name in Exclude<ApiName, "ApiVersions">]?: Handler<Name> };

/** A request whose API or version is not supported. */
export interface RefusedRequest {
  /** It is undefined if the API is unknown. */
  readonly name: ApiName | undefined;
  readonly key: number;
  readonly version: number;
  readonly host: string;
  readonly clientId: string | null;
}

export class Dispatcher {
  private readonly handlers: { readonly [Name in ApiName]?: Handler<Name> };

  /**
   * `isMisrouted` returns whether the client meant to connect to a different broker and must
   * therefore bootstrap again.
   */
  constructor(
    handlers: Handlers,
    isMisrouted: (request: KafkaRequest<"ApiVersions">) => boolean = () => false,
    private readonly onRefused: (request: RefusedRequest) => void = () => {},
  ) {
    const { rebootstrapRequired, none } = kafkaError;
    this.handlers = {
      ...handlers,
      ApiVersions: (request, { peer }) => {
        peer.softwareName = request.clientSoftwareName;
        peer.librdkafka = LibrdkafkaRecovery.of(request);
        return this.apiVersions(isMisrouted(request) ? rebootstrapRequired : none);
      },
    };
  }

  /**
   * Returns the response to a request as a length-prefixed frame, or null if the client expects
   * none. Throws `malformed`, `unsupported_version` or `unauthorized` if no response is possible.
   * The caller must then close the connection, as Kafka does.
   */
  async respond(
    frame: Uint8Array,
    peer: KafkaPeer,
    tickets?: RequestTickets,
  ): Promise<Uint8Array | null> {
    if (peer.login.expectsRawSasl) return rawSaslFrame(await peer.login.response(frame));
    const reader = new WireReader(frame, limits.clientFrameValues);
    const header = readRequestHeader(reader);
    const name = apiNameOf(header.key);
    if (name === "ApiVersions" && !isSupported(name, header.version)) {
      const response = this.apiVersions(kafkaError.unsupportedVersion);
      return writeResponse(name, { ...header, version: 0 }, response);
    }
    const handler = name && this.handlers[name] as Handler<ApiName> | undefined;
    if (name === undefined || handler === undefined || !isSupported(name, header.version)) {
      const { key, version } = header;
      this.onRefused({
        name,
        key,
        version,
        host: peer.host,
        clientId: readClientIdIfValid(reader),
      });
      const reason = `version ${header.version} of ${name ?? `API ${header.key}`} is not supported`;
      throw new TrilogError("unsupported_version", `Cannot answer Kafka client: ${reason}`);
    }
    if (!apisBeforeLogin.includes(name)) requireLogin(peer);
    const { clientId, request } = readRequestBody(reader, name, header.version);
    const buffersToRelease: Uint8Array[] = [];
    const context = { version: header.version, clientId, peer, buffersToRelease, tickets };
    const response =
      await (API_EFFECTS[name].isAdministrative
        ? runChange(name, handler, request, context)
        : handler(request, context));
    const responseFrame = response === null ? null : writeResponse(name, header, response);
    for (const buffer of buffersToRelease) releaseBuffer(buffer);
    return responseFrame;
  }

  private apiVersions(errorCode: number): KafkaResponse<"ApiVersions"> {
    const names = Object.keys(this.handlers) as ApiName[];
    const apiKeys = names.map((name) => {
      const { key, versions: [minVersion, maxVersion] }: AnyApi = apis[name];
      return { apiKey: key, minVersion, maxVersion };
    });
    apiKeys.sort((left, right) => left.apiKey - right.apiKey);
    return { ...FEATURE_FIELDS, errorCode, apiKeys };
  }
}

/**
 * Runs an administrative change, unless the server has stalled and the client has gone. There is no
 * response then, because the failure of its write would discard a commit that waits behind it.
 */
async function runChange(
  name: ApiName,
  handler: Handler<ApiName>,
  request: KafkaRequest<ApiName>,
  { peer, ...context }: RequestContext,
): Promise<KafkaResponse<ApiName> | null> {
  const received = new ReceivedRequest(peer.stalls, UNIDENTIFIED, () => peer.signal.aborted);
  peer.isChanging = true;
  try {
    // DeleteRecords waits by itself once it has found the end, which a later Produce would move.
    const held = name === "DeleteRecords" ? null : received.admitChange();
    if (held !== null) {
      await held.catch(ignoreBecause("the client has gone"));
      if (received.isAbandoned()) return null;
      requireLogin(peer);
    }
    const view: KafkaPeer = Object.create(peer, { received: { value: received } });
    return await handler(request, { ...context, peer: view });
  } finally {
    peer.isChanging = false;
  }
}

/** Returns a frame that contains only a length and a SASL message, without a Kafka header. */
function rawSaslFrame(message: Uint8Array): Uint8Array {
  const writer = new WireWriter();
  writer.raw(message);
  return writer.finishFrame();
}
