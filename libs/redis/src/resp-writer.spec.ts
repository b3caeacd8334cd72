import { describe, expect, test } from '@jest/globals';
import { ByteWriter } from '#kernel';
import { result } from '#wire';
import { writeReply, type Reply } from './resp-writer.js';

const text = (reply: Reply, version: 2 | 3): string => {
  const writer = new ByteWriter(1);
  writeReply(writer, reply, version);
  return writer.finish().toString();
};

const bytes = (value: string): Reply & { tag: 'bytes' } => ({ tag: 'bytes', value: Buffer.from(value) });
const one = result.integer(1);

describe('replies', () => {
  test.each<[Reply, string, string]>([
    [result.none, '$-1\r\n', '_\r\n'],
    [result.noList, '*-1\r\n', '_\r\n'],
    [result.ok, '+OK\r\n', '+OK\r\n'],
    [result.word('hash'), '+hash\r\n', '+hash\r\n'],
    [{ tag: 'error', value: 'ERR two\r\nlines' }, '-ERR two  lines\r\n', '-ERR two  lines\r\n'],
    [result.integer(-1234567), ':-1234567\r\n', ':-1234567\r\n'],
    [result.integer(7), ':7\r\n', ':7\r\n'],
    [result.double(1.5), '$3\r\n1.5\r\n', ',1.5\r\n'],
    [result.double(-Infinity), '$4\r\n-inf\r\n', ',-inf\r\n'],
    [bytes('a\r\nb'), '$4\r\na\r\nb\r\n', '$4\r\na\r\nb\r\n'],
    [bytes(''), '$0\r\n\r\n', '$0\r\n\r\n'],
    [result.list([one, result.none]), '*2\r\n:1\r\n$-1\r\n', '*2\r\n:1\r\n_\r\n'],
    [result.set([one]), '*1\r\n:1\r\n', '~1\r\n:1\r\n'],
    [result.map([[bytes('f'), one]]), '*2\r\n$1\r\nf\r\n:1\r\n', '%1\r\n$1\r\nf\r\n:1\r\n'],
    [result.pairs([[bytes('m'), result.double(2)]]), '*2\r\n$1\r\nm\r\n$1\r\n2\r\n', '*1\r\n*2\r\n$1\r\nm\r\n,2\r\n'],
    [result.text('a:1'), '$3\r\na:1\r\n', '=7\r\ntxt:a:1\r\n'],
    [{ tag: 'by-key', value: [[bytes('k'), one]] }, '*1\r\n*2\r\n$1\r\nk\r\n:1\r\n', '%1\r\n$1\r\nk\r\n:1\r\n'],
    [{ tag: 'push', value: [bytes('message')] }, '*1\r\n$7\r\nmessage\r\n', '>1\r\n$7\r\nmessage\r\n'],
    [{ tag: 'list', value: [result.ok] }, '*1\r\n+OK\r\n', '*1\r\n+OK\r\n'],
  ])('%j is encoded in RESP2 and RESP3', (reply, version2, version3) => {
    expect([text(reply, 2), text(reply, 3)]).toEqual([version2, version3]);
  });
});
