/** Kafka's protocol on a broker's port: the handler of each request. */

import { EMPTY_BYTES, utf8 } from "../../base/bytes.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { HIGHEST_LEVEL } from "../../base/levels.ts";
import { within } from "../../base/retry.ts";
import { parseAddress } from "../../consensus/net/address.ts";
import { announcedAddress, type ClientOrigin } from "../../consensus/net/client_origin.ts";
import { LEAST_ITERATIONS, type UserVerifiers } from "../../consensus/net/credentials.ts";
import { hmac } from "../../consensus/net/keys.ts";
import type { OtherConnection, OtherProtocol } from "../../consensus/net/other_protocols.ts";
import { SALT_BYTES, verifiersOf } from "../../consensus/net/scram.ts";
import { nameOf } from "../access/access.ts";
import { askerOf, delegated } from "../access/delegation.ts";
import { noteActMethod } from "../protocol/users.ts";
import { aclHandlers } from "./acls.ts";
import { administrationHandlers } from "./administration.ts";
import { kafkaError } from "./error_codes.ts";
import { CHANGE_MS, resultOf } from "./outcomes.ts";
import { ClusterView } from "./cluster_view.ts";
import { configHandlers } from "./config_handlers.ts";
import { KafkaConnection } from "./connection.ts";
import { Dispatcher, type Handlers, type KafkaPeer } from "./dispatcher.ts";
import { fetchHandler, UnreadAnswers } from "./fetching.ts";
import { groupHandlers } from "./groups/mod.ts";
import type { KafkaHost } from "./host.ts";
import { Login } from "./login.ts";
import {
  describeClusterHandler,
  describeTopicPartitionsHandler,
  metadataHandler,
} from "./metadata.ts";
import { offsetHandlers } from "./offsets.ts";
import { ProduceOrder } from "./parts.ts";
import { TopicConfigs } from "./topic_configs.ts";
import { operationHandlers } from "./operations.ts";
import { shareHandlers } from "./share.ts";
import { shareAdministrationHandlers, withShareGroups } from "./share_administration.ts";
import { scramUserHandlers } from "./scram_users.ts";
import { produceHandler } from "./producing.ts";
import { transactionHandlers } from "./transactions.ts";

/** Kafka clients can show the token for clients as this user's password only. */
const TOKEN_USER = "token";
/** The first clients wait so long at most for the cluster's level: serving needs no manager. */
const LEVEL_MS = 3_000;

export const loginHandlers: Handlers = {
  SaslHandshake({ mechanism }, { version, peer: { login } }) {
    return { errorCode: login.begin(mechanism, version === 0), mechanisms: login.mechanisms };
  },
  async SaslAuthenticate({ authBytes }, { peer: { login } }) {
    if (!login.isUnderWay) {
      return { errorCode: kafkaError.illegalSaslState, authBytes: EMPTY_BYTES };
    }
    const [outcome, answer] = await resultOf(() => login.answer(authBytes), EMPTY_BYTES);
    return { ...outcome, authBytes: answer };
  },
};

export class KafkaGateway implements OtherProtocol {
  private readonly dispatcher: Dispatcher;
  private readonly unread = new UnreadAnswers();
  private tokenVerifiers: UserVerifiers | null = null;
  private levelKnown: Promise<void> | null = null;
  private readonly saltOf: (name: string) => Uint8Array;

  constructor(private readonly host: KafkaHost) {
    const view = new ClusterView(host);
    const configs = new TopicConfigs(host);
    const secret = utf8(host.newRequestId());
    this.saltOf = (name) => hmac(secret, utf8(name));
    const groupsHost = { ...host, nodes: view.coordinators.bind(view), topicIds: view };
    const metadata = metadataHandler(host, view, configs);
    this.dispatcher = new Dispatcher(
      {
        Produce: produceHandler(host, configs),
        Fetch: fetchHandler(host, this.unread),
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
        ...aclHandlers(host),
        ...loginHandlers,
      },
      host.level,
      (meant) => view.isAnother(meant),
    );
  }

  private verifiersOf(token: string): UserVerifiers {
    const newSalt = () => this.saltOf(TOKEN_USER).slice(0, SALT_BYTES);
    return this.tokenVerifiers ??= verifiersOf(token, newSalt, LEAST_ITERATIONS);
  }

  announcedAddress(origin: ClientOrigin): string {
    return announcedAddress(this.host.addresses(), origin);
  }

  /** After the length comes the key of an api, an int16 below 256. */
  accepts(firstBytes: Uint8Array): boolean {
    return firstBytes[0] === 0 && firstBytes[4] === 0;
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
        olderShare: users.olderShare ?? 0,
      },
      principalOf: (name) => isToken(name) ? { kind: "client" } : { kind: "user", name },
      judge: attempts.from(socket.remote),
      newNonce: () => newRequestId() + newRequestId(),
      saltOf: this.saltOf,
      withPlain: socket.encrypted || isLoopback(host),
      admit: (principal) => connection.admit(principal),
    });
    if (anonymous) login.become({ kind: "anonymous" });
    const note: KafkaPeer["note"] = async (act, outcome) => {
      const entry = { who: nameOf(login.principal!), from: socket.remote, act, outcome };
      const request = { requestId: newRequestId(), ...entry };
      await managers.request(noteActMethod, request, CHANGE_MS).catch((thrown) => {
        const reason = toTrilogError(thrown).message;
        logger.warn("the audit log lacks an act", { ...entry, reason });
      });
    };
    const peer: KafkaPeer = {
      host,
      origin: connection.origin,
      signal,
      login,
      order: new ProduceOrder(clock, signal),
      allows: (right, topic) => this.host.allows(login.principal!, right, topic),
      note,
      get managers() {
        return delegated(managers, login.principal!, socket.remote);
      },
      get groups() {
        return groups.of(askerOf(login.principal!, socket.remote));
      },
    };
    const { dispatcher, unread } = this;
    const hold = connection.hold.bind(connection);
    const options = { socket, firstBytes, clock, dispatcher, peer, unread, hold };
    await this.whenLevelIsKnown();
    await new KafkaConnection(options).serve();
  }

  /** A client asks for the versions once, and would find no transactions on this connection. */
  private whenLevelIsKnown(): Promise<void> | null {
    const { clock, level, levelHeard } = this.host;
    if (levelHeard === undefined || level?.() === HIGHEST_LEVEL) return null;
    const late = () => new TrilogError("unavailable", "Cannot learn the level: no manager answers");
    return this.levelKnown ??= within(clock, LEVEL_MS, levelHeard, late).catch(() => {});
  }
}

function isLoopback(host: string): boolean {
  return host === "::1" || host.startsWith("127.");
}
