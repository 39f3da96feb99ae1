/** PURE. This module declares the routes for the API itself, for servers and for monitoring. */

import { confirmation, type Declarations } from "../schema/declaration.ts";
import { allOptional, optional, record, required } from "../schema/object_schema.ts";
import { flag, list, map, nullable, text, whole } from "../schema/schema.ts";
import { harmlessBecause, MANAGERS_CHANGE, READ } from "../../../base/requests/effects.ts";
import { SILENCE_ROUTES } from "./silence.ts";

export const stale = optional(flag, "Lets any manager answer from its own, possibly old, state.");
const brokerName = required(text, "The name of the broker.");
const address = required(text, "The address, as host:port.");
const alive = required(flag, "Whether the server has responded recently.");
const lastHeartbeat = required(nullable(whole), "The time since the last response.");

const broker = record("Broker", {
  id: brokerName,
  address,
  rack: required(text, "The rack, or an empty string."),
  alive,
  draining: required(flag, "Whether its replicas are being moved to other brokers."),
  replicas_held: required(whole, "The number of replicas for which it may have data."),
  last_heartbeat_ms: lastHeartbeat,
  partitions_led: required(list(text), "The partitions that it leads, as TOPIC/PARTITION."),
  partitions_hosted: required(list(text), "The partitions of which it has a replica."),
});

const manager = record("Manager", {
  id: required(text, "The name of the manager."),
  address,
  role: required(text, "Its role in the managers' Raft group."),
  writer: required(flag, "Whether it is the leader."),
  alive,
  last_heartbeat_ms: lastHeartbeat,
  entries_behind: required(nullable(whole), "The number of log entries that it lacks."),
});

const routeReference = record("RouteReference", {
  does: required(text, "What the route does."),
  takes: required(list(text), "The parameters. `name = 1` has a default; `[name]` is optional."),
  answers: required(list(text), "The fields of the response, in addition to `status`."),
});

const liveness = {
  manager: required(text, "The name of the server that answers."),
  live: required(flag, "Whether the process is running, which is always true."),
};
const readiness = { ...liveness, ready: required(flag, "Whether the server can serve requests.") };
const unreadiness = allOptional(readiness);

export const API_ROUTES = {
  "GET /": {
    operation: "listRoutes",
    effect: READ,
    does: "list the routes",
    answers: { routes: required(map("Routes", routeReference), "The routes by method and path.") },
    isLenient: true,
  },
  "GET /openapi.json": {
    operation: "getOpenapi",
    effect: READ,
    does: "return the description of these routes in OpenAPI 3.1",
    answers: "application/json",
    isLenient: true,
  },
  "GET /session": {
    operation: "getSession",
    effect: READ,
    does: "name the caller, and tell when its browser session expires",
    answers: {
      user: required(nullable(text), "The user's name, or null for a token or no login."),
      expires_at_ms: required(
        nullable(whole),
        "The end of the session in milliseconds since 1970, or null without a session cookie.",
      ),
    },
  },
  "POST /session": {
    operation: "startSession",
    effect: harmlessBecause("it only sets a cookie"),
    does: "start a browser session, which every server accepts for up to seven days",
    answers: confirmation,
    isLenient: true,
  },
  "DELETE /session": {
    operation: "endSession",
    effect: harmlessBecause("it only sets a cookie"),
    does: "make the browser delete its session cookie",
    answers: confirmation,
  },
} satisfies Declarations;

export const CLUSTER_ROUTES = {
  "GET /brokers": {
    operation: "listBrokers",
    effect: READ,
    does: "list the brokers with their addresses, liveness, last heartbeats and partitions",
    takes: { stale },
    answers: { brokers: required(list(broker), "The brokers.") },
    isLenient: true,
  },
  ...SILENCE_ROUTES,
  "GET /managers": {
    operation: "listManagers",
    effect: READ,
    does: "list the managers with their addresses and liveness, and name the leader (`writer`)",
    takes: { stale },
    answers: {
      writer: required(nullable(text), "The name of the leader, if there is one."),
      managers: required(list(manager), "The managers."),
    },
    isLenient: true,
  },
  "POST /brokers/drain": {
    operation: "drainBroker",
    effect: MANAGERS_CHANGE,
    does: "move all replicas off a broker, or cancel that",
    takes: { broker: brokerName, cancel: optional(flag, "Returns the broker to service.") },
    answers: confirmation,
    isLenient: true,
  },
  "POST /brokers/remove": {
    operation: "removeBroker",
    effect: MANAGERS_CHANGE,
    does: "delete the registration of a broker that has no replicas",
    takes: { broker: brokerName },
    answers: confirmation,
    isLenient: true,
  },
  "GET /health": {
    operation: "checkHealth",
    effect: READ,
    does: "check that this manager reaches a quorum",
    answers: readiness,
    failure: unreadiness,
    isLenient: true,
  },
  "GET /health/live": {
    operation: "checkLiveness",
    effect: READ,
    does: "check that this process is running",
    answers: liveness,
    isLenient: true,
  },
  "GET /health/ready": {
    operation: "checkReadiness",
    effect: READ,
    does: "like /health, and also check that the server's broker is registered, and with " +
      "caught_up=true that the server has caught up since its start",
    answers: readiness,
    failure: unreadiness,
    isLenient: true,
  },
  "GET /metrics": {
    operation: "getMetrics",
    effect: READ,
    does: "return the metrics of all servers in Prometheus text format",
    answers: "text/plain",
    isLenient: true,
  },
} satisfies Declarations;
