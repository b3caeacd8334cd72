import type { ProjectionMessage } from '#wire';

/** Returns the topics and views whose keys and values a view's functions get, and its errors may quote. */
export const sourcesOf = ({
  topic,
  derived,
  stream,
}: Pick<ProjectionMessage, 'topic' | 'derived' | 'stream'>): string[] =>
  derived?.sources.map((source) => (source.kind === 'events' ? source.topic : source.view)) ?? [
    topic,
    ...(stream?.lookups ?? []),
  ];
