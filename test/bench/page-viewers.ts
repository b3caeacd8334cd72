/**
 * A process of the benchmark `busy-pages`. It keeps live pages open, and answers each message with the results since the last one. Its
 * arguments are the client's module, the number of pages, the time that each function waits for another service, and the addresses.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type * as Client from '#client';

export interface ViewerAnswer {
  readonly results: number;
  /** The results that no moment had. */
  readonly wrong: number;
}

const [module, pages, waitMs, ...addresses] = process.argv.slice(2);
const { TidelineClient } = (await import(module)) as typeof Client;
const client = await TidelineClient.connect({ addresses });
let answer = { results: 0, wrong: 0 };

for (let page = 0; page < Number(pages); page++) {
  // No two pages make the same read, so none can use another's answer.
  const sumOf = async (view: string): Promise<number> => {
    const { entries } = await client.view<{ n: number }>(view).find({ prefix: 'acme/', limit: 10 + page });
    return entries.reduce((sum, { value }) => sum + value.n, 0);
  };
  const read = async (): Promise<number[]> => {
    const lots = await sumOf('lots');
    if (Number(waitMs) > 0) await sleep(Number(waitMs));
    return [lots, await sumOf('bids')];
  };
  client.live(read).subscribe(([lots, bids]) => {
    answer = { results: answer.results + 1, wrong: answer.wrong + Number(lots !== bids) };
  });
}
process.on('message', () => {
  process.send!(answer satisfies ViewerAnswer);
  answer = { results: 0, wrong: 0 };
});
process.on('disconnect', () => process.exit());
process.send!(answer);
