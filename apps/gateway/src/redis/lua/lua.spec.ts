import { createHash } from 'node:crypto';
import { describe, expect, test } from '@jest/globals';
import type { Reply } from '../resp-writer.js';
import { ScriptInterpreter } from './script-interpreter.js';
import { ScriptStopped } from './lua-state.js';

const interpreter = await ScriptInterpreter.load();

const run = (text: string, keys: readonly string[] = [], args: readonly string[] = []): Reply => {
  const source = Buffer.from(text);
  const digest = createHash('sha1').update(source).digest('hex');
  const bytes = (all: readonly string[]): Buffer[] => all.map((one) => Buffer.from(one));
  return interpreter.run({ digest, source }, bytes(keys), bytes(args), (command) => ({
    tag: 'list',
    value: command.map((value) => ({ tag: 'bytes', value })),
  }));
};

const textOf = (reply: Reply): unknown => {
  if (reply.tag === 'bytes') return reply.value.toString();
  return reply.tag === 'list' ? reply.value.map(textOf) : 'value' in reply ? reply.value : reply.tag;
};

describe('a Lua script', () => {
  test.each([
    ['return 10 / 2 .. "a"', '5a'],
    ['return tostring(2 ^ 53)', '9.007199254741e+15'],
    ['return 2147483647 + 1', 2147483648],
    ['return {1, 2.9, "x", true, false, nil, 3}', [1, 2, 'x', 1, 'none']],
    ['return string.format("%d %5.1f %s %%", 1700000000000, 1.26, "a")', '1700000000000   1.3 a %'],
    ['return {unpack({1, 2, 3})}', [1, 2, 3]],
    ['return cjson.encode({a = {1, 2}, b = cjson.null})', '{"a":[1,2],"b":null}'],
    ['return cjson.decode(ARGV[1]).x[2]', 'ä'],
    ['return cmsgpack.unpack(cmsgpack.pack({1, "two", {3}}))[3][1]', 3],
    ['return struct.unpack(">I4", struct.pack(">I4", 258))', 258],
    ['return bit.tohex(bit.band(0xff0f, 0x0ff0))', '00000f00'],
    ['return redis.call("SET", KEYS[1], 0.5, 10)', ['SET', 'k', '0.5', '10']],
    ['return redis.status_reply("FINE")', 'FINE'],
    ['return redis.sha1hex("")', 'da39a3ee5e6b4b0d3255bfef95601890afd80709'],
    ['return ("a,b"):gsub(",", ";")', 'a;b'],
  ])('%s gives the expected reply', (text, expected) => {
    expect(textOf(run(text, ['k'], ['{"x":[1,"ä"]}']))).toEqual(expected);
  });

  test.each([
    'x = 1',
    'return x',
    'string.rep = nil',
    'rawset(string, "rep", 1)',
    'getmetatable("").__index = nil',
    '_G.redis = nil',
    'KEYS = 1',
  ])('%s is an error, and does not affect the next script', (text) => {
    expect(run(text).tag).toBe('error');
    expect(textOf(run('return ("a"):rep(3) .. type(redis.call)'))).toBe('aaafunction');
  });

  test.each([
    'while true do end',
    'while true do pcall(function() while true do end end) end',
    'return ("x"):rep(1e9)',
    'local t = {} for i = 1, 1e6 do t[i] = ("x"):rep(1000) .. i end',
    'return (("x"):rep(1000)):gsub("x", ("y"):rep(1e6))',
    'local t = {} local s = ("x"):rep(1e6) for i = 1, 1000 do t[i] = s end return table.concat(t)',
    'return (("a"):rep(20000)):find(".-.-.-.-b")',
    'local t = {} for i = 1, 60 do t = {t, t} end return cjson.encode(t)',
    'local t = {} for i = 1, 60 do t = {t, t} end return t',
    'local function f() return f() + 1 end return f()',
  ])('%s is stopped, and the next one runs', (text) => {
    const began = process.cpuUsage();
    let reply: Reply | null = null;
    try {
      reply = run(text);
    } catch (error) {
      expect(error).toBeInstanceOf(ScriptStopped);
    }
    if (reply !== null) expect(reply.tag).toBe('error');
    const { user, system } = process.cpuUsage(began);
    expect((user + system) / 1000).toBeLessThan(3000);
    expect(textOf(run('return "next"'))).toBe('next');
  });
});
