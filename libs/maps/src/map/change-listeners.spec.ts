import { expect, test } from '@jest/globals';
import { StoredEntry } from '../memory/stored-entry.js';
import type { Entry } from '../state/entries.js';
import { ChangeListeners } from './change-listeners.js';

const storedUnder = (key: string): StoredEntry =>
  Object.assign(new StoredEntry(), {
    chunk: Buffer.from(`..${key}..`),
    keyStart: 2,
    keyEnd: 2 + key.length,
    offset: 9,
  });

test('an entry is built once for the listeners of its key, and not at all for others or for listeners of keys', () => {
  const built: string[] = [];
  const changes = new ChangeListeners({ entryOf: ({ key }) => (built.push(key.toString()), { key }) as Entry });
  const heard: string[] = [];
  for (const prefix of ['user/1/', 'user/1', 'user/2/'])
    changes.add(() => heard.push(`under ${prefix}`), Buffer.from(prefix));
  changes.addForKeys((type, key, offset) => heard.push(`${type} ${key} ${offset}`));
  changes.put(storedUnder('user/3/cart'));
  changes.expired(storedUnder('user/'));
  changes.put(storedUnder('user/1/cart'));
  expect(built).toEqual(['user/1/cart']);
  expect(heard).toEqual(['put user/3/cart 9', 'expire user/ 9', 'put user/1/cart 9', 'under user/1', 'under user/1/']);
});
