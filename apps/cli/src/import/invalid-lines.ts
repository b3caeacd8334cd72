import type { TidelineClient } from '#client';
import type { FileRecord } from './records-in-file.js';

/** The most invalid records that are reported. */
const RECORDS_SHOWN = 10;

/** Has the node check a file's records, and describes the first that the topic's schemas refuse. It reads no further if there are no schemas. */
export const invalidLines = async (
  client: TidelineClient,
  topic: string,
  pieces: AsyncIterable<readonly (FileRecord | null)[]>,
): Promise<string[]> => {
  const problems: string[] = [];
  for await (const piece of pieces) {
    const records = piece.filter((record) => record !== null);
    const errors = await client.validate(topic, records);
    if (errors === null) break;
    for (const [index, { message, details }] of errors) {
      const { line } = records[index];
      const problem = line === undefined ? message : `line ${line}: ${message}`;
      if (details['parameter'] === 'key')
        return [...problems, `${problem}; --key names the field or column that has it`];
      if (problems.push(problem) === RECORDS_SHOWN) return problems;
    }
  }
  return problems;
};
