/** This module declares the options of a client. */

import type { Random } from "../base/prng.ts";
import type { Clock } from "../base/time/clock.ts";
import type { Credential } from "../consensus/net/handshake/keys.ts";
import type { Caller } from "../consensus/net/rpc_client.ts";
import type { Sockets } from "../consensus/net/socket.ts";
import type { OpenTelemetryApi } from "./tracing/open_telemetry.ts";
import type { FieldNames } from "./known_fields.ts";

/**
 * Options for connecting to a cluster. The addresses, the CA and the login that they omit come from
 * the environment. Pass an empty `token` or `tlsCa` to use none.
 */
export interface ClientOptions {
  /** The addresses (`host:port` or `name=host:port`) of one or more managers. */
  readonly bootstrap: readonly string[];
  /** The cluster token or the client token, if the cluster requires one. */
  readonly token?: string;
  /**
   * The PEM certificate of the certificate authority that signed the servers' certificates. If it
   * is set, the client connects with TLS.
   */
  readonly tlsCa?: string;
  /** The user to log in as, instead of using a token. */
  readonly user?: string;
  /** The user's password. */
  readonly password?: string;
  /**
   * The credential to authenticate with, as an alternative to `token`. It is ignored if `user` is
   * set.
   *
   * @internal
   */
  readonly credential?: Credential;
  /**
   * The connections of the server that embeds this client. If they are set, the client opens none
   * itself.
   *
   * @internal
   */
  readonly caller?: Caller;
  /**
   * The name of this client in the servers' logs, and of its workers unless they have their own. It
   * has 1 to 249 letters, digits, dots, dashes or underscores.
   */
  readonly name?: string;
  /**
   * The package `@opentelemetry/api`, as `import * as api` gives it. If it is set, the client creates
   * spans for the jobs that it adds and runs, and passes their context on in the jobs' headers.
   */
  readonly openTelemetry?: OpenTelemetryApi | undefined;
  /**
   * The default `timeoutMs` of the calls that add jobs. No request of a call that inspects or manages,
   * such as `counts` or `kv.get`, takes longer either. Workers, consumers, producers, transactions and
   * the waits for results and locks keep their own times.
   */
  readonly timeoutMs?: number | undefined;
  /** The clock to use. Defaults to the system clock. */
  readonly clock?: Clock;
  /** The source of random numbers. Defaults to the system's. */
  readonly random?: Random;
  /** Generates the request ids by which servers detect retried changes. Defaults to random ids. */
  readonly newRequestId?: () => string;
  /**
   * The network implementation. Defaults to the operating system's sockets.
   *
   * @internal
   */
  readonly sockets?: Sockets;
  /**
   * Receives the warnings that workers and calls otherwise print to the standard error.
   *
   * @internal
   */
  readonly warn?: (line: string) => void;
  /**
   * Whether the client continues with a cluster that was restored from a backup of its own. By
   * default, only the clients of applications do.
   *
   * @internal
   */
  readonly followsRestores?: boolean | undefined;
}

export const CLIENT_OPTIONS: FieldNames<ClientOptions> = {
  bootstrap: true,
  token: true,
  tlsCa: true,
  user: true,
  password: true,
  credential: true,
  caller: true,
  name: true,
  openTelemetry: true,
  timeoutMs: true,
  clock: true,
  random: true,
  newRequestId: true,
  sockets: true,
  warn: true,
  followsRestores: true,
};
