/** Finds the public address that a broker has registered, for a client outside the cluster's network. */

import type { PublicAddressLookup } from "../../consensus/net/mapped_client.ts";
import { askMethod } from "../protocol/calls.ts";
import { metadataMethod } from "../protocol/mod.ts";

const LOOKUP_MS = 1_000;

/** The manager of a `trilog server` has the address of its broker, so this finds it as well. */
export const publicAddressOf: PublicAddressLookup = async (caller, via, advertised) => {
  const request = { topics: [], consistency: "stale" } as const;
  const { brokers } = await askMethod(caller, via, metadataMethod, request, LOOKUP_MS);
  return brokers.find(({ address, publicAddress }) => address === advertised && publicAddress)
    ?.publicAddress ?? null;
};
