import { expect, test } from '@jest/globals';
import { MapView } from '#maps';
import { noteCodeKey } from './code-key.js';
import { noteCode } from './code-note.js';
import { Apply, ProjectionDefinition, View } from './projection/definition.js';
import { hashOfTexts } from './projection/function-texts.js';
import { projectionMapOptions } from './projection/indexed-table.js';
import { Projection } from './projection/projection.js';

/** `own` stands for the code in the print, and `ttlMs` changes the texts. */
const definitionOf = (own: string | null, ttlMs = 1000): ProjectionDefinition => {
  @View({ topic: 'events', name: 'totals', version: 1, ttlMs })
  class Totals {
    @Apply()
    add(): number {
      return 1;
    }
  }
  const definition = new ProjectionDefinition(Totals);
  noteCodeKey(definition, { parts: {}, print: { whole: `${own} ${ttlMs}`, isComplete: true, own, topics: {} } });
  return definition;
};

const newMap = (): MapView => new MapView(projectionMapOptions(definitionOf(null)));

/** Tells for each start with this code whether the status reports a change. */
const reportsOf = (map: MapView, ...starts: ProjectionDefinition[]): boolean[] =>
  starts.map((definition) => noteCode(new Projection(definition, map, 0))?.isReported === true);

test('a note of 0.6.0 takes the print of the present code without a report, and finds later changes', () => {
  const map = newMap();
  const note = { hash: hashOfTexts(definitionOf('a').code), hasChanged: true, option: null, firstOption: null };
  map.notes.set('code', Buffer.from(JSON.stringify(note)));
  expect(reportsOf(map, definitionOf('a'), definitionOf('b'), definitionOf('b'))).toEqual([false, true, true]);
});

test('the note keeps the hash of the present texts, so that 0.6.0 reports nothing after a rollback', () => {
  const map = newMap();
  const relaid = definitionOf('a', 2000);
  expect(reportsOf(map, definitionOf('a'), relaid)).toEqual([false, false]);
  expect(JSON.parse(map.notes.get('code')!.toString())).toMatchObject({
    hash: hashOfTexts(relaid.code),
    hasChanged: false,
  });
});

test('code whose print cannot be compared is reported by its texts, until the next start', () => {
  const starts = [
    definitionOf('a'),
    definitionOf(null),
    definitionOf(null, 2000),
    definitionOf(null, 2000),
    definitionOf('b', 2000),
  ];
  expect(reportsOf(newMap(), ...starts)).toEqual([false, false, true, false, false]);
});
