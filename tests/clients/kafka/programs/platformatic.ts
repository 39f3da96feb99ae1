/**
 * A program on @platformatic/kafka: makes the topic `t`, sends each line of standard input there, and
 * prints what its consumer gets. Arguments: the library's module, brokers, the protocol of the group.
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
