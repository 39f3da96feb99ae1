import { assertEquals } from "@std/assert";
import { ShareSessions } from "../../../lib/queue/kafka/share_sessions.ts";
import { kafkaError } from "../../../lib/queue/kafka/error_codes.ts";
import { PEER } from "./peer.ts";

Deno.test("a share session counts its requests, and ends with its connection", () => {
  const sessions = new ShareSessions(() => "worker", () => {});
  const peer = PEER;
  const take = (shareSessionEpoch: number, of = peer) => {
    const taken = sessions.take(of, { groupId: "g", memberId: "m", shareSessionEpoch });
    return typeof taken === "number" ? taken : taken.worker;
  };
  assertEquals(take(1), kafkaError.shareSessionNotFound);
  assertEquals([take(0), take(1), take(2)], ["worker", "worker", "worker"]);
  assertEquals(take(2), kafkaError.invalidShareSessionEpoch);
  assertEquals(take(3, { ...PEER }), kafkaError.shareSessionNotFound);
  assertEquals([take(-1), take(3)], ["worker", kafkaError.shareSessionNotFound]);
});
