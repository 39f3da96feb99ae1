/**
 * PURE. This module declares the schemas of the APIs for SASL logins, SCRAM credentials and ACLs.
 */

import { api } from "../wire/api.ts";
import * as t from "../wire/schema.ts";
import { outcome, responseStatus, throttleTimeMs } from "./common.ts";

export const DescribeUserScramCredentials = api({
  key: 50,
  versions: [0, 0],
  flexibleFrom: 0,
  request: { users: t.nullable(t.array({ name: t.string })) },
  response: {
    ...responseStatus,
    results: t.array({
      user: t.string,
      ...outcome,
      credentialInfos: t.array({ mechanism: t.int8, iterations: t.int32 }),
    }),
  },
});

export const AlterUserScramCredentials = api({
  key: 51,
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    deletions: t.array({ name: t.string, mechanism: t.int8 }),
    upsertions: t.array({
      name: t.string,
      mechanism: t.int8,
      iterations: t.int32,
      salt: t.bytes,
      saltedPassword: t.bytes,
    }),
  },
  response: {
    throttleTimeMs,
    results: t.array({ user: t.string, ...outcome }),
  },
});

const LITERAL = 3;

/** A filter for ACLs. A field that is null, or has the code for "any", matches every ACL. */
const filter = {
  resourceTypeFilter: t.int8,
  resourceNameFilter: t.nullable(t.string),
  patternTypeFilter: t.since(1, t.int8, LITERAL),
  principalFilter: t.nullable(t.string),
  hostFilter: t.nullable(t.string),
  operation: t.int8,
  permissionType: t.int8,
};

const entry = {
  principal: t.string,
  host: t.string,
  operation: t.int8,
  permissionType: t.int8,
};

export const DescribeAcls = api({
  key: 29,
  versions: [0, 3],
  flexibleFrom: 2,
  request: filter,
  response: {
    ...responseStatus,
    resources: t.array({
      resourceType: t.int8,
      resourceName: t.string,
      patternType: t.since(1, t.int8, LITERAL),
      acls: t.array(entry),
    }),
  },
});

export const CreateAcls = api({
  key: 30,
  versions: [0, 3],
  flexibleFrom: 2,
  request: {
    creations: t.array({
      resourceType: t.int8,
      resourceName: t.string,
      resourcePatternType: t.since(1, t.int8, LITERAL),
      ...entry,
    }),
  },
  response: { throttleTimeMs, results: t.array(outcome) },
});

export const DeleteAcls = api({
  key: 31,
  versions: [0, 3],
  flexibleFrom: 2,
  request: { filters: t.array(filter) },
  response: {
    throttleTimeMs,
    filterResults: t.array({
      ...outcome,
      matchingAcls: t.array({
        ...outcome,
        resourceType: t.int8,
        resourceName: t.string,
        patternType: t.since(1, t.int8, LITERAL),
        ...entry,
      }),
    }),
  },
});

export const SaslHandshake = api({
  key: 17,
  versions: [0, 1],
  request: { mechanism: t.string },
  response: { errorCode: t.int16, mechanisms: t.array(t.string) },
});

export const SaslAuthenticate = api({
  key: 36,
  versions: [0, 2],
  flexibleFrom: 2,
  request: { authBytes: t.bytes },
  response: {
    ...outcome,
    authBytes: t.bytes,
    sessionLifetimeMs: t.since(1, t.int64, 0),
  },
});
