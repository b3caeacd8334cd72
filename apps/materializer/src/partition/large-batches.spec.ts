import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { asOffset } from '#kernel';
import { MapView } from '#maps';
import { Apply, Projection, View, definitionOf, projectionMapOptions } from '#views';
import { RecordCursor } from '#wire';
import { BatchSource } from '../../../../libs/maps/src/testing/index.js';
import { Backlog } from './log-pipeline.js';

const EVENTS = 300;
const key = Buffer.from('k');

@View<number>({ topic: 'clicks', name: 'counts', version: 1 })
class Counts {
  @Apply('clicked')
  clicked(count: number | null): number {
    return (count ?? 0) + 1;
  }
}

const clicks = (source: BatchSource): Buffer =>
  source.records(Array.from({ length: EVENTS }, () => ({ key, value: null, type: 'clicked' })));

describe('a projection that has time for one event in each turn', () => {
  const start = () => {
    const definition = definitionOf(Counts);
    const projection = new Projection(definition, new MapView(projectionMapOptions(definition)), 0);
    const backlog = new Backlog(projection);
    const add = (...batches: Buffer[]) =>
      backlog.add({
        batches: Buffer.concat(batches),
        nextOffset: asOffset(2 * EVENTS + 1),
        commitOffset: asOffset(2 * EVENTS),
        release: () => undefined,
      });
    const finalCount = (): number => {
      while (!backlog.isEmpty) backlog.apply(() => 0);
      return Number(projection.map.read(key, projection.logTime)!.valueText);
    };
    const source = new BatchSource();
    return { backlog, add, finalCount, batches: [clicks(source), clicks(source)] };
  };
  afterEach(() => void jest.restoreAllMocks());

  test('parses each record once', () => {
    const { add, finalCount, batches } = start();
    add(...batches);
    const next = jest.spyOn(RecordCursor.prototype, 'next');
    expect(finalCount()).toBe(2 * EVENTS);
    expect(next.mock.results.filter(({ value }) => value).length).toBe(2 * EVENTS);
  });

  test('applies each event once if its tail starts again within a batch', () => {
    const { backlog, add, finalCount, batches } = start();
    add(...batches);
    while (backlog.apply(() => 0) < EVENTS + 10);
    backlog.clear();
    add(batches[1]);
    expect(finalCount()).toBe(2 * EVENTS);
  });
});
