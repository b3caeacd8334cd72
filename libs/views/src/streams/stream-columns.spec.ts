import { expect, test } from '@jest/globals';
import { MapView } from '#maps';
import { events, sum } from '../index.js';
import { projectionMapOptions } from '../projection/indexed-table.js';
import { StreamDefinition } from './stream-definition.js';
import { formOfStatesIn } from './stream-note.js';
import { StreamProjection } from './stream-projection.js';

const [cents, items] = [sum((n: number) => 100 * n), sum((n: number) => n)];
const versionOf = (version: number, columns: Record<string, typeof cents>): StreamDefinition =>
  new StreamDefinition(events<number>('in').sessions(1000, columns).to('out', { name: 'out', version }).stream);

test('the states of 0.4.0 are taken by position, and by name only once every host knows their columns', () => {
  const [first, swapped] = [versionOf(1, { cents, items }), versionOf(2, { items, cents })];
  const map = new MapView(projectionMapOptions(first));
  const note = { sendsFrom: 0, shape: 'sessions sum,sum', target: 'out', partition: 0, lateEvents: 0 };
  map.notes.set('stream', Buffer.from(JSON.stringify(note)));
  expect(swapped.takeOver(1, formOfStatesIn(map))).toBeNull();
  expect(versionOf(2, { cents }).takeOver(1, formOfStatesIn(map))).toContain('cannot read the states');

  const opened = new StreamProjection(first, map, 0);
  expect(swapped.takeOver(1, formOfStatesIn(map))).toContain('has stopped before all nodes ran 0.5.0');
  expect(versionOf(3, { cents, pieces: items }).takeOver(1, formOfStatesIn(map))).toBeNull();

  opened.beginOwnTime();
  expect(swapped.takeOver(1, formOfStatesIn(map))).toEqual([1, 0]);
});
