import { describe, expect, test } from '@jest/globals';
import { LEVEL_OF } from '#kernel';
import { MapView } from '../map/map-view.js';
import { blocksOf, restoreMapView } from '../testing/snapshot-bytes.js';
import { snapshotVersionAt } from './snapshot-v3.js';

/** Position of the version in a snapshot. */
const VERSION_AT = 9;

describe('a snapshot of version 3', () => {
  test('has the notes of the moment at which it began', () => {
    const view = new MapView();
    view.notes.set('epoch', Buffer.from('7'));
    const writer = view.freeze(snapshotVersionAt(LEVEL_OF.outcomes));
    view.notes.set('epoch', Buffer.from('8'));
    expect([...restoreMapView(blocksOf(writer)).notes]).toEqual([['epoch', Buffer.from('7')]]);
  });

  test('is not written while a node of the cluster cannot read it', () => {
    const view = new MapView();
    view.notes.set('epoch', Buffer.from('7'));
    const blocks = blocksOf(view.freeze(snapshotVersionAt(LEVEL_OF.outcomes - 1)));
    expect(blocks[0][VERSION_AT]).toBe(2);
    expect(restoreMapView(blocks).notes.size).toBe(0);
  });
});
