/**
 * This module looks up the public address that a broker has registered, for clients outside the
 * cluster's network.
 */

import type { PublicAddressLookup } from "../../consensus/net/addresses/mapped_client.ts";
import { callMethod } from "../../protocol/calls.ts";
import { metadataMethod } from "../../protocol/mod.ts";

const LOOKUP_TIMEOUT_MS = 1_000;

/**
 * Returns the public address of the broker that has the given advertised address. This also works
 * for the manager of a `trilog server`, because that manager has the same address as the server's
 * broker.
 */
export const publicAddressOf: PublicAddressLookup = async (caller, via, advertised) => {
  const request = { topics: [], consistency: "stale" } as const;
  const { brokers } = await callMethod(caller, via, metadataMethod, request, LOOKUP_TIMEOUT_MS);
  return brokers.find(({ address, publicAddress }) => address === advertised && publicAddress)
    ?.publicAddress ?? null;
};
