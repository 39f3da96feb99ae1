/**
 * This program uses @platformatic/kafka to create the topic `t`, send each line of standard input
 * to it, and print the messages that its consumer receives. Its arguments are the library's module
 * specifier, the broker addresses and the group protocol.
 */

import { stdin } from "node:process";
import { createInterface } from "node:readline";

const [library, servers, groupProtocol] = Deno.args;
const { Admin, Consumer, Producer, stringDeserializers, stringSerializers } = await import(library);
const common = { clientId: "platformatic", bootstrapBrokers: servers.split(",") };

await new Admin(common).createTopics({ topics: ["t"], partitions: 3 });
const producer = new Producer({ ...common, serializers: stringSerializers, idempotent: true });
const reading = { groupId: "g", groupProtocol, deserializers: stringDeserializers };
const consumer = new Consumer({ ...common, ...reading });
const stream = await consumer.consume({
  topics: ["t"],
  mode: "committed",
  fallbackMode: "earliest",
});
stream.on("data", ({ value }: { readonly value: string }) => console.log(value));
for await (const value of createInterface(stdin)) {
  await producer.send({ messages: [{ topic: "t", key: value, value }] });
}
