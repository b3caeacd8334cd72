import { mapInTurns } from '#kernel';

/** Answers for each partition of each topic, a limited number at a time. */
export const byPartition = async <Asked, Answer>(
  topics: readonly { readonly name: string; readonly partitions: readonly Asked[] }[],
  answer: (topic: string, asked: Asked) => Promise<Answer>,
): Promise<{ readonly name: string; readonly partitions: readonly Answer[] }[]> => {
  const all = topics.flatMap(({ name, partitions }) => partitions.map((asked) => ({ name, asked })));
  const answers = await mapInTurns(all, ({ name, asked }) => answer(name, asked));
  let end = 0;
  return topics.map(({ name, partitions }) => ({ name, partitions: answers.slice(end, (end += partitions.length)) }));
};
