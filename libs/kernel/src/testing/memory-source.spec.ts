import { expect, test } from '@jest/globals';
import { SeededRng, type FollowedTopic, type SourceChange } from '../index.js';
import { MemoryDatabase, MemorySource, VirtualTime } from './index.js';

const fields = ['n', 'note'].map((name) => ({ name, column: null, isNumber: false }));
const ROWS: FollowedTopic = { name: 'rows', kind: 'table', origin: 'rows', fields };

const setUp = () => {
  const time = new VirtualTime();
  const database = new MemoryDatabase({ clock: time, scheduler: time, rng: new SeededRng(1) });
  database.createTable('rows', ['note']);
  const follow = async (from = 0) => {
    const session = new MemorySource(database).open([{ follows: ROWS, fingerprint: null }]);
    const claim = await time.until(session.claim('known'));
    await time.until(session.inspect());
    const confirmed = claim.keptFrom ?? (await time.until(session.renew()));
    const changes: SourceChange[] = [];
    const ignore = () => undefined;
    const sink = {
      begin: ignore,
      reach: ignore,
      miss: ignore,
      truncate: ignore,
      lose: ignore,
      inspect: async () => undefined,
      change: (each: SourceChange) => changes.push(each),
    };
    const stream = session.stream({ from, confirmed }, sink);
    await time.advance(10);
    return { session, claim, stream, changes };
  };
  return { time, database, follow };
};

test('a later session ends the earlier one, and gets the commits from the confirmed position on', async () => {
  const { time, database, follow } = setUp();
  const first = await follow();
  const { end } = database.commit((each) => each.put('rows', 'a', { n: 1, note: 'x', undeclared: 1 }));
  database.commit((each) => each.put('rows', 'b', { n: 2, note: 'x' }, 'a'));
  first.stream.confirm(end);
  await time.advance(10);
  expect(first.changes[0]).toEqual({ topic: 'rows', key: 'a', value: '{"n":1,"note":"x"}' });

  const { claim, changes } = await follow();
  expect((await first.session.ended).message).toBe('another session has claimed the slot');
  expect(claim.keptFrom).toBe(end);
  expect(changes).toMatchObject([
    { key: 'b', value: { formerKey: 'a' } },
    { key: 'a', value: null },
  ]);
});

test('a migration shows in the end and fails a snapshot, and a failover can take it back', async () => {
  const { time, database, follow } = setUp();
  const { session, claim } = await follow();
  const { end } = database.commit((each) => each.put('rows', 'a', { n: 1 }));
  const snapshot = await time.until(session.snapshot('rows'));
  database.commit((each) => each.migrate('rows', () => ({ n: 2 })));
  expect(await time.until(session.end())).toMatchObject({ position: database.end, isInspected: false });
  await expect(time.until(snapshot.next())).rejects.toThrow('the table rows has changed');

  database.failOver(end);
  expect([...database.table('rows').rows]).toEqual([['a', { n: 1 }]]);
  expect((await follow()).claim).toEqual({
    identity: expect.not.stringMatching(claim.identity),
    forkedAt: null,
    keptFrom: null,
    end,
  });
});
