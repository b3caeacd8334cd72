import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import type { ViewHost } from '#apps/materializer';
import { LEVEL_OF, THIS_PROGRAM } from '#kernel';
import { ROUND_BYTES } from '../../../../apps/materializer/src/intake/postgres/change-writer.js';
import { untilTrue } from '../../../support/until-true.js';
import { ask, call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { Scene } from './scene.js';
import { POSTGRES } from './shop.js';

const viewsOf = (where: string, least = 0) => `
  import { z } from 'zod';
  import { topic } from 'tideline/views';
  const LEAST = ${least};
  export const notes = topic('notes', { value: z.object({ text: z.string() }), partitions: 2, postgres: { table: 'notes', where: ${where} } });`;
const BY_LENGTH = '({ text }) => text.length >= LEAST';

/** One node follows a table of notes. */
class Notes extends Scene {
  put(texts: Record<string, string | null>): void {
    this.shop.database.commit((each) =>
      Object.entries(texts).forEach(([key, text]) => each.put('notes', key, { text })),
    );
  }

  async restart(views: string, ...args: string[]): Promise<void> {
    await this.cluster.stop('SIGKILL');
    await this.cluster.start({ nodes: 1, args: [POSTGRES, ...args], views });
  }

  async keys(): Promise<string[]> {
    const { entries } = await call<{ entries: { key: string }[] }>(this.running[0], '/v1/views/notes/entries');
    return entries.map(({ key }) => key).sort();
  }
}

const onNotes = (story: (notes: Notes) => Promise<void>) =>
  onSeededNodes((cluster) => {
    const notes = new Notes(cluster);
    notes.shop.database.createTable('notes');
    notes.put({ a: 'x', b: 'xx', c: 'xxx' });
    return story(notes);
  });

test(
  'a changed constant of a filter copies the table again, and a restart alone does not',
  onNotes(async (notes) => {
    const { database } = notes.shop;
    await notes.restart(viewsOf(BY_LENGTH, 3));
    expect(await notes.keys()).toEqual(['c']);
    // A copy would wait for this transaction.
    database.hasOpenTransaction = true;
    await notes.restart(viewsOf(BY_LENGTH, 3));
    notes.put({ c: 'x', d: 'xxxx' });
    expect(await notes.keys()).toEqual(['d']);
    database.hasOpenTransaction = false;
    await notes.restart(viewsOf(BY_LENGTH, 2));
    expect(await notes.keys()).toEqual(['b', 'd']);
    await notes.restart(viewsOf('undefined'));
    expect(await notes.keys()).toEqual(['a', 'b', 'c', 'd']);
  }),
);

test(
  'a filter that throws leaves out that row, and one that reads the clock stops its topic until it is mended',
  onNotes(async (notes) => {
    await notes.restart(viewsOf("({ text }) => text === 'now' ? Date.now() > 0 : text[1].length > 0"));
    expect(await notes.keys()).toEqual(['b', 'c']);
    await notes.untilProblem('intake-left-out', /notes leaves out 1 row .*TypeError.*"a"/);
    notes.put({ d: 'now' });
    await expect(notes.keys()).rejects.toThrow(/clock/);
    notes.shop.database.breakSessions();
    await notes.untilProblem('intake-stopped', /topic notes.*clock/);
    await expect(notes.keys()).rejects.toThrow(/clock/);
    await notes.restart(viewsOf(BY_LENGTH));
    expect(await notes.keys()).toEqual(['a', 'b', 'c', 'd']);
    await notes.untilNoProblem('intake-left-out');
  }),
);

test(
  'left-out rows are still reported after a kill, also beyond the listed ones, and arrive under a higher limit',
  onNotes(async (notes) => {
    const rowsOf = (length: number, text: string) =>
      Object.fromEntries(Array.from({ length }, (_, n) => [`n${n}`, text]));
    const [views, limit] = [viewsOf('undefined'), '--record-bytes-max=16KiB'];
    await notes.restart(views, limit);
    await notes.keys();
    notes.put(rowsOf(102, 'x'.repeat(17_000)));
    expect(await notes.keys()).toEqual(['a', 'b', 'c']);
    await notes.restart(views, limit);
    await notes.untilProblem('intake-left-out', /at least 100 rows/);
    notes.shop.database.commit((each) => Object.keys(rowsOf(100, '')).forEach((key) => each.delete('notes', key)));
    await notes.untilProblem('intake-left-out', /leaves out 2 rows/);
    await notes.restart(views);
    expect(await notes.keys()).toEqual(['a', 'b', 'c', 'n100', 'n101']);
    await notes.untilNoProblem('intake-left-out');
  }),
);

test(
  'the gap of an event that is too large outlasts a kill right after the next event has arrived',
  onNotes(async (notes) => {
    const views = `${viewsOf('undefined')} export const audit = topic('audit', { events: { sent: z.string() }, postgres: { messages: 'audit' } });`;
    await notes.restart(views, '--record-bytes-max=16KiB');
    await notes.keys();
    for (const value of ['x'.repeat(17_000), 'x'])
      notes.shop.database.commit((each) => each.emitMessage('audit', { key: 'k', type: 'sent', value }));
    expect(await call(notes.running[0], '/v1/views/audit/entries/k')).toBe('x');
    await notes.restart(views);
    await notes.untilProblem('intake-gap', /audit may lack events.*--record-bytes-max/);
  }),
);

test(
  'a crash that sets back the slot of a promoted server makes the intake keep that slot',
  onNotes(async (notes) => {
    const { database } = notes.shop;
    await notes.restart(viewsOf('undefined'));
    await notes.keys();
    const slot = { ...database.slot! };
    for (const key of ['kept', 'lost']) notes.put({ [key]: 'x' });
    await notes.keys();
    database.failOver(database.log.at(-1)!.position, { ...slot });
    expect(await notes.keys()).toEqual(['a', 'b', 'c', 'kept']);
    database.restore(database.end, slot);
    expect(await notes.keys()).toEqual(['a', 'b', 'c', 'kept']);
    expect(database.slot).toBe(slot);
  }),
);

test('a filter takes effect only at its level, and the status says so until then', async () => {
  const { level } = THIS_PROGRAM;
  await onNotes(async (notes) => {
    Object.assign(THIS_PROGRAM, { level: LEVEL_OF.tableOptions - 1 });
    await notes.restart(viewsOf(BY_LENGTH, 3));
    await notes.untilProblem('intake-unbound', /once all nodes run 0.6.0/);
    expect(notes.shop.database.slot).toBeNull();
    Object.assign(THIS_PROGRAM, { level });
    await notes.restart(viewsOf(BY_LENGTH, 3));
    await untilTrue('the slot', async () => notes.shop.database.slot !== null);
    expect(await notes.keys()).toEqual(['c']);
  })().finally(() => Object.assign(THIS_PROGRAM, { level }));
});

test('a timeZone takes effect only at its level, so that no earlier program takes its times as UTC', async () => {
  const { level } = THIS_PROGRAM;
  const views = viewsOf(BY_LENGTH, 3).replace("table: 'notes'", "$&, timeZone: 'Asia/Tokyo'");
  await onNotes(async (notes) => {
    Object.assign(THIS_PROGRAM, { level: LEVEL_OF.tableZones - 1 });
    await notes.restart(views);
    await notes.untilProblem('intake-unbound', /timeZone, .* once all nodes run 0.7.0/);
    expect(notes.shop.database.slot).toBeNull();
  })().finally(() => Object.assign(THIS_PROGRAM, { level }));
});

test.each(['has left the filter', 'is deleted'])(
  'a view shows no state without a row that enters the filter with an unchanged large value, and %s when that is read',
  (fate) =>
    onNotes(async (notes) => {
      const { database } = notes.shop;
      const row = (text: string, body = 'large') => ({ text, body });
      database.createTable('notes', ['body']);
      database.commit((each) => [each.put('notes', 'a', row('out')), each.put('notes', 'b', row('in'))]);
      await notes.restart(`
        import { z } from 'zod';
        import { count, table, topic } from 'tideline/views';
        const value = z.object({ text: z.string(), body: z.string() });
        export const notes = topic('notes', { value, postgres: { table: 'notes', where: ({ text }) => text === 'in' } });
        export const counted = table(notes).aggregate({ notes: count() }).view({ name: 'counted', version: 1 });`);
      const counted = (await notes.connect()).view<{ notes: number }>('counted');
      await counted.get('all');
      const seen: unknown[] = [];
      counted.watch().subscribe((event) => seen.push(event.type === 'put' ? event.entry.value.notes : event.type));
      await untilTrue('the watch', async () => seen.includes('live'));
      database.commit((each) => [each.put('notes', 'a', row('in')), each.put('notes', 'b', row('out'))]);
      // This transaction fills a round by itself, so the intake appends the one before it alone.
      database.commit((each) => {
        for (const key of ['c', 'd']) each.put('notes', key, row('in', key.repeat(ROUND_BYTES)));
        if (fate === 'is deleted') each.delete('notes', 'a');
        else each.put('notes', 'a', row('out'));
      });
      await untilTrue('the last state', async () => seen.includes(2));
      expect(seen).toEqual([1, 'live', 2]);
    })(),
);

test.each([
  ['enters the filter', "({ text }) => text === 'in'", 'out'],
  ['becomes small enough', 'undefined', 'x'.repeat(20_000)],
])(
  'a row that %s and changes its key keeps its large value, although a similar row takes its former key',
  (_, where, text) =>
    onNotes(async (notes) => {
      const { database } = notes.shop;
      database.createTable('notes', ['body']);
      database.commit((each) => each.put('notes', 'a', { text, body: 'first' }));
      const views = viewsOf(where).replace('text: z.string()', '$&, body: z.string()');
      await notes.restart(views, '--record-bytes-max=16KiB');
      expect(await notes.keys()).toEqual([]);
      database.commit((each) => {
        each.put('notes', 'a', { text: 'in', body: 'first' });
        each.put('notes', 'b', { text: 'in', body: 'first' }, 'a');
        each.put('notes', 'a', { text: 'in', body: 'second' });
      });
      const view = (await notes.connect()).view('notes');
      expect([await view.get('a'), await view.get('b')]).toMatchObject([{ body: 'second' }, { body: 'first' }]);
    })(),
);

test(
  'a moved row keeps its large value, although the node crashes after a lookup has found the next row with its former key',
  onNotes(async (notes) => {
    const { database } = notes.shop;
    const views = viewsOf('undefined').replace('text: z.string()', '$&, body: z.string()');
    const restart = () => notes.restart(views, '--record-bytes-max=16KiB');
    database.createTable('notes', ['body']);
    database.commit((each) => each.put('notes', 'a', { text: 'x'.repeat(20_000), body: 'first' }));
    await restart();
    await notes.untilProblem('intake-left-out');
    // The move commits during the first lookup, and the crash comes during the second.
    database.lookupMs = 8_000;
    database.commit((each) => each.put('notes', 'a', { text: 'in', body: 'first' }));
    await pause(1_000);
    database.commit((each) => {
      each.put('notes', 'b', { text: 'in', body: 'first' }, 'a');
      each.put('notes', 'a', { text: 'in', body: 'second' });
    });
    await pause(12_000);
    database.lookupMs = 0;
    await restart();
    const view = (await notes.connect()).view('notes');
    expect([await view.get('a'), await view.get('b')]).toMatchObject([{ body: 'second' }, { body: 'first' }]);
  }),
);

test(
  'a lookup in a followed topic refuses operators on its unique field, also by the name of the topic',
  onNotes(async (notes) => {
    await notes.restart(viewsOf('undefined').replace('partitions: 2', "unique: ['text']"));
    const handle = (await notes.connect()).view('notes');
    await expect(handle.first({ text: { not: '' } })).rejects.toThrow('where.text takes a value or equals');
  }),
);

test(
  'a copy and a truncation do not make the topic keep its keys in order',
  onNotes(async (notes) => {
    const hosts: ViewHost[] = [];
    notes.cluster.simulation.onViewHost = (_process, host) => void hosts.push(host);
    const get = async (key: string) => (await ask(notes.running[0], `/v1/views/notes/entries/${key}`)).status;
    const areSorted = () =>
      hosts
        .at(-1)!
        .hosted.named('notes')
        .partitions.map((each) => each!.view.isScanned);
    await notes.restart(viewsOf('undefined'));
    expect([await get('a'), areSorted()]).toEqual([200, [false, false]]);
    await notes.restart(viewsOf(BY_LENGTH, 3));
    expect([await get('a'), await get('b'), await get('c')]).toEqual([404, 404, 200]);
    notes.shop.database.commit((each) => each.truncate('notes'));
    expect([await get('c'), areSorted()]).toEqual([404, [false, false]]);
  }),
);

test(
  'a node without --postgres warns in its status of the topics that should follow a table, until it gets the option',
  onNotes(async (notes) => {
    await notes.cluster.start({ nodes: 1, views: viewsOf('undefined') });
    await notes.untilProblem('postgres-missing', /has no --postgres.*: notes\./);
    const { problems } = await call<{ problems: unknown[] }>(notes.running[0], '/v1/cluster');
    expect(problems).toMatchObject([{ code: 'postgres-missing', isWarning: true }]);
    await notes.restart(viewsOf('undefined'));
    expect(await notes.keys()).toEqual(['a', 'b', 'c']);
    expect(await notes.problems('postgres-missing')).toEqual([]);
  }),
);
