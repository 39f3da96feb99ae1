// PURE. This module lets the overview count the topics of a history as part of their queue.

/**
 * Groups items by their topic, and adds those of a history to the topic of its queue or event. A
 * history with another name than the default stays apart, because several queues may share it.
 */
export function foldHistories(items, topicOf, queues) {
  const owners = new Map(
    queues.filter(({ topics }) => topics.length === 1).flatMap(({ id, topics: [topic] }) =>
      [`${id}.history`, `${id}.history.logs`].map((name) => [name, topic])
    ),
  );
  for (const topic of queues.flatMap(({ topics }) => topics)) owners.delete(topic);
  return Map.groupBy(items, (item) => owners.get(topicOf(item)) ?? topicOf(item));
}
