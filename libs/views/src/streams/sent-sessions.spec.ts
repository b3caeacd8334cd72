import { expect, test } from '@jest/globals';
import { asOffset } from '#kernel';
import { MapView } from '#maps';
import { SentSessions } from './sent-sessions.js';

test('a key remembers its last eight sessions, in the order in which they were sent', () => {
  const [sent, key] = [new SentSessions(new MapView()), Buffer.from('ada')];
  const all = Array.from({ length: 12 }, (_, n) => [n - 1, 1_790_000_000_000 + n] as const);
  for (let end = 3; end <= all.length; end += 3) {
    sent.add(key, all.slice(end - 3, end), { offset: asOffset(end), time: 0 });
    expect(sent.of(key)).toEqual(all.slice(0, end).slice(-8));
  }
});
