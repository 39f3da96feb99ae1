/**
 * This module is the entry point of the Kafka protocol on a broker's port. It registers the handler
 * of each API, and sets up login and permissions for each connection.
 */

import { EMPTY_BYTES, utf8 } from "../../base/encoding/bytes.ts";
import { separateLine, type WaitForTurn } from "../../base/load/request_throttle.ts";
import { parseAddress } from "../../consensus/net/addresses/address.ts";
import {
  announcedAddress,
  type ClientOrigin,
} from "../../consensus/net/addresses/client_origin.ts";
import { MIN_ITERATIONS, type UserVerifiers } from "../../consensus/net/handshake/credentials.ts";
import { hmac } from "../../consensus/net/handshake/keys.ts";
import {
  MAX_LENGTH_BYTE,
  type OtherConnection,
  type OtherProtocol,
} from "../../consensus/net/other_protocols.ts";
import { SALT_BYTES, verifiersOf } from "../../consensus/net/handshake/scram.ts";
import { principalName } from "../../protocol/access/access.ts";
import { delegated, requesterOf } from "../../protocol/access/delegation.ts";
import { logUnrecorded } from "../../protocol/access/unrecorded_audit.ts";
import { recordAuditMethod } from "../../protocol/users.ts";
import { aclHandlers } from "./security/acls.ts";
import { administrationHandlers } from "./admin/administration.ts";
import { kafkaError } from "./wire/error_codes.ts";
import { CHANGE_TIMEOUT_MS, outcomeAndResultOf } from "./outcomes.ts";
import { ClusterView } from "./cluster/cluster_view.ts";
import { configHandlers } from "./settings/config_handlers.ts";
import { KafkaConnection } from "./connection.ts";
import { Dispatcher, type Handlers, type KafkaPeer } from "./dispatcher.ts";
import { RefusedVersionLog } from "./refused_versions.ts";
import { fetchHandler, UnreadResponses } from "./fetch/fetching.ts";
import { groupHandlers } from "./groups/mod.ts";
import type { KafkaHost } from "./host.ts";
import { Login } from "./security/login.ts";
import {
  describeClusterHandler,
  describeTopicPartitionsHandler,
  metadataHandler,
} from "./cluster/metadata.ts";
import { withFetchHints, withProduceHints } from "./cluster/leader_hints.ts";
import { offsetHandlers } from "./fetch/list_offsets.ts";
import { ProduceOrder } from "./time_slicing.ts";
import { TopicConfigs } from "./settings/topic_configs.ts";
import { operationHandlers } from "./admin/operations.ts";
import { shareHandlers } from "./share_groups/share.ts";
import {
  shareAdministrationHandlers,
  withShareGroups,
} from "./share_groups/share_administration.ts";
import { scramUserHandlers } from "./security/scram_users.ts";
import { produceHandler } from "./produce/producing.ts";
import { transactionHandlers } from "./transactions/transactions.ts";
import { withUnknownPartitions } from "./cluster/unknown_partitions.ts";

/** A throttled client is disconnected after this wait. Its requests time out after 30 s by default. */
const THROTTLE_WAIT_MS = 20_000;
/**
 * The user name with which a Kafka client presents the cluster's client token. The client sends the
 * token as the password.
 */
const TOKEN_USER = "token";

export const loginHandlers: Handlers = {
  SaslHandshake({ mechanism }, { version, peer: { login } }) {
    return { errorCode: login.begin(mechanism, version === 0), mechanisms: login.mechanisms };
  },
  async SaslAuthenticate({ authBytes }, { peer: { login } }) {
    if (!login.isInProgress) {
      return { errorCode: kafkaError.illegalSaslState, authBytes: EMPTY_BYTES };
    }
    const [outcome, saslResponse] = await outcomeAndResultOf(
      () => login.response(authBytes),
      EMPTY_BYTES,
    );
    return { ...outcome, authBytes: saslResponse };
  },
};

export class KafkaGateway implements OtherProtocol {
  private readonly dispatcher: Dispatcher;
  private readonly unreadResponses: UnreadResponses;
  private tokenVerifiers: UserVerifiers | null = null;
  /** All connections of a gateway have the same throttle, and share this line before it. */
  private line: WaitForTurn | null = null;
  private readonly saltOf: (name: string) => Uint8Array;

  constructor(private readonly host: KafkaHost) {
    this.unreadResponses = new UnreadResponses(host.clientsBufferBytes);
    const view = new ClusterView(host);
    const configs = new TopicConfigs(host);
    const secret = utf8(host.newRequestId());
    this.saltOf = (name) => hmac(secret, utf8(name));
    const groupsHost = { ...host, nodes: view.coordinators.bind(view), topicIds: view };
    const metadata = metadataHandler(host, view, configs);
    const refusedVersions = new RefusedVersionLog(host.logger, host.clock);
    this.dispatcher = new Dispatcher(
      withUnknownPartitions(host, view, {
        Produce: withProduceHints(host, view, produceHandler(host, configs)),
        Fetch: withFetchHints(host, view, fetchHandler(host, this.unreadResponses)),
        ...offsetHandlers(host),
        Metadata: metadata,
        DescribeTopicPartitions: describeTopicPartitionsHandler(metadata),
        DescribeCluster: describeClusterHandler(view),
        ...withShareGroups(groupsHost, groupHandlers(groupsHost)),
        ...shareHandlers(groupsHost),
        ...shareAdministrationHandlers(groupsHost),
        ...transactionHandlers(groupsHost),
        ...administrationHandlers(host, view),
        ...configHandlers(host, view, configs),
        ...operationHandlers(host, view),
        ...scramUserHandlers(host),
        ...aclHandlers(host, view),
        ...loginHandlers,
      }),
      (request) => view.isMisrouted(request),
      (request) => refusedVersions.write(request),
    );
  }

  private verifiersOf(token: string): UserVerifiers {
    const newSalt = () => this.saltOf(TOKEN_USER).slice(0, SALT_BYTES);
    return this.tokenVerifiers ??= verifiersOf(token, newSalt, MIN_ITERATIONS);
  }

  announcedAddress(origin: ClientOrigin): string {
    return announcedAddress(this.host.addresses(), origin);
  }

  /**
   * Returns whether a connection uses the Kafka protocol. A Kafka request begins with a four-byte
   * length. The API key follows, which is an int16 below 256, so its first byte is zero.
   */
  accepts(firstBytes: Uint8Array): boolean {
    return firstBytes[0] <= MAX_LENGTH_BYTE && firstBytes[4] === 0;
  }

  async serve(connection: OtherConnection): Promise<void> {
    const { socket, firstBytes, signal } = connection;
    const host = socket.remote === "" ? "" : parseAddress(socket.remote).hostname;
    const { users, attempts, token, anonymous } = connection.access;
    const { clock, newRequestId, managers, groups, logger } = this.host;
    const isToken = (name: string) => name === TOKEN_USER && users.find(name) === null;
    const login = new Login({
      clock,
      directory: users,
      users: {
        find: (name) => isToken(name) ? this.verifiersOf(token) : users.find(name),
        legacyFraction: users.legacyFraction ?? 0,
      },
      principalOf: (name) => isToken(name) ? { kind: "client" } : { kind: "user", name },
      checkAttempt: attempts.checkerFor(socket.remote),
      newNonce: () => newRequestId() + newRequestId(),
      saltOf: this.saltOf,
      allowsPlain: socket.encrypted || isLoopback(host),
      admit: (principal) => connection.admit(principal),
    });
    if (anonymous) login.setPrincipal({ kind: "anonymous" });
    const audit: KafkaPeer["audit"] = async (action, outcome) => {
      const entry = {
        who: principalName(login.principal!),
        from: socket.remote,
        act: action,
        outcome,
      };
      const request = { requestId: newRequestId(), ...entry };
      await managers.request(recordAuditMethod, request, CHANGE_TIMEOUT_MS).catch((thrown) =>
        logUnrecorded(logger, entry, thrown)
      );
    };
    const peer: KafkaPeer = {
      host,
      origin: connection.origin,
      signal,
      login,
      stalls: this.host.stalls,
      order: new ProduceOrder(clock, signal),
      allows: (right, topic) => this.host.allows(login.principal!, right, topic),
      audit,
      get managers() {
        return delegated(managers, login.authenticated!, socket.remote, this.received);
      },
      get groups() {
        return groups.onBehalfOf(requesterOf(login.principal!, socket.remote));
      },
    };
    const { dispatcher, unreadResponses } = this;
    const hold = connection.reportBufferedBytes.bind(connection);
    const reserve = (bytes: number) => connection.reserve(bytes);
    const options = { socket, firstBytes, clock, dispatcher, peer, unreadResponses, hold, reserve };
    const { throttle } = connection;
    const line = throttle && (this.line ??= separateLine(clock, throttle, THROTTLE_WAIT_MS));
    const waitForTurn = line && ((bytes: number) => line(bytes, connection.signal));
    const { appends, isClusterClosed } = this.host;
    await new KafkaConnection({ ...options, waitForTurn, appends, isClusterClosed }).serve();
  }
}

function isLoopback(host: string): boolean {
  return host === "::1" || host.startsWith("127.");
}
