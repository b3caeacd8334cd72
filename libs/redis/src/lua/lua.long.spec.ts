import { createHash } from 'node:crypto';
import { describe, expect, test } from '@jest/globals';
import type { Reply } from '../resp-writer.js';
import { ScriptInterpreter } from './script-interpreter.js';
import { ScriptInterrupted, type ScriptHost } from './script.js';
import { ScriptStopped } from './script-limits.js';

const interpreter = await ScriptInterpreter.load();

const echo = (command: readonly Buffer[]): Reply => ({
  tag: 'list',
  value: command.map((value) => ({ tag: 'bytes', value })),
});

const run = (
  text: string,
  keys: readonly string[] = [],
  args: readonly string[] = [],
  host: Partial<ScriptHost> = {},
): Promise<Reply> => {
  const source = Buffer.from(text);
  const digest = createHash('sha1').update(source).digest('hex');
  const bytes = (all: readonly string[]): Buffer[] => all.map((one) => Buffer.from(one));
  return interpreter.run(
    { script: { digest, source }, keys: bytes(keys), args: bytes(args), isReadOnly: false },
    { owner: '', runMsMax: 200, replyBytes: 0, isTurnOver: false, pause: () => Promise.resolve(), call: echo, ...host },
  );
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
    [
      'local own = cjson.new() own.encode_number_precision(2) return {own.encode(1.234), cjson.encode(1.234)}',
      ['1.2', '1.234'],
    ],
    [
      'cjson.encode_number_precision(2) pcall(cjson.new().decode, "{") return {cjson.new().encode(1.234), cjson.encode(1.234)}',
      ['1.234', '1.2'],
    ],
    ['return cjson.decode(ARGV[1]).x[2]', 'ä'],
    ['return cmsgpack.unpack(cmsgpack.pack({1, "two", {3}}))[3][1]', 3],
    ['return struct.unpack(">I4", struct.pack(">I4", 258))', 258],
    ['return bit.tohex(bit.band(0xff0f, 0x0ff0))', '00000f00'],
    ['return redis.call("SET", KEYS[1], 0.5, 10)', ['SET', 'k', '0.5', '10']],
    ['return redis.status_reply("FINE")', 'FINE'],
    ['return redis.sha1hex("")', 'da39a3ee5e6b4b0d3255bfef95601890afd80709'],
    ['return ("a,b"):gsub(",", ";")', 'a;b'],
    [
      'return {("ä,"):rep(2.9), ("a"):rep(0), ("a"):rep(-1), (""):rep(3), string.rep(12, "2")}',
      ['ä,ä,', '', '', '', '1212'],
    ],
    ['return 3 * 0x100000000 + 7', 12884901895],
    ['return {tonumber("c0ffee42", 16), tonumber("1700000000123", 10)}', [3237998146, 1700000000123]],
    ['return ("%x %.3d %015d"):format(1700000000123, 5, -1700000000123)', '18bcfe5687b 005 -01700000000123'],
    ['return {("abcde"):sub(1, 2.5), ("abcde"):sub(2, 2 ^ 40)}', ['ab', 'bcde']],
    ['return math.max("9", "10")', 10],
    ['return type(rawget(_G, "cjson"))', 'table'],
    ['local n = 0 for _ in pairs(struct) do n = n + 1 end return n', 3],
    ['return select(2, pcall(error, {err = "ERR x"}))', 'ERR x'],
    ['return select(2, pcall(unpack, {1}, 0, 2147483647))', 'too many results to unpack'],
    ['return {loadstring("return 7")(), (loadstring(string.dump(function() end)))}', [7]],
    ['cjson.encode_number_precision(3) return cjson.encode(1 / 3)', '0.333'],
    ['return cjson.encode(1 / 3)', '0.33333333333333'],
    ['return #cmsgpack.pack((function() local t = {} t[1] = t return t end)())', 17],
  ])('%s gives the expected reply', async (text, expected) => {
    expect(textOf(await run(text, ['k'], ['{"x":[1,"ä"]}']))).toEqual(expected);
  });

  test.each([
    'x = 1',
    'return x',
    'string.rep = nil',
    'rawset(string, "rep", 1)',
    'getmetatable("").__index = nil',
    '_G.redis = nil',
    'KEYS = 1',
    'table.insert(string, "x")',
    'setmetatable(_G, {})',
    'local _, copy = pairs(string) copy.rep = nil error("done")',
    'loadstring("redis = nil")()',
  ])('%s is an error, and does not affect the next script', async (text) => {
    expect((await run(text)).tag).toBe('error');
    expect(textOf(await run('return ("a"):rep(3) .. type(redis.call)'))).toBe('aaafunction');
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
    'local s = ("x"):rep(1e6) while true do s = s .. s pcall(error) end',
    'local s, t = ("x"):rep(1e6), {} for i = 1, 400 do t[i] = s end return t',
    'local s, t = ("x"):rep(1e6), {} for i = 1, 400 do t[i] = s end return #cmsgpack.pack(t)',
    'return struct.pack("x1500000000")',
    'return (("a"):rep(300000)):match(("a?"):rep(300000))',
  ])('%s is stopped, and the next one runs', async (text) => {
    const began = process.cpuUsage();
    let reply: Reply | null = null;
    try {
      reply = await run(text);
    } catch (error) {
      expect(error).toBeInstanceOf(ScriptStopped);
    }
    if (reply !== null) expect(reply.tag).toBe('error');
    const { user, system } = process.cpuUsage(began);
    expect((user + system) / 1000).toBeLessThan(3000);
    expect(textOf(await run('return "next"'))).toBe('next');
  });

  test('is not stopped for repeating a string to 20 MB', async () => {
    const reply = await run('local s = ("ab"):rep(1e7) return {#s, s:sub(-3)}', [], [], { runMsMax: 5000 });
    expect(textOf(reply)).toEqual([2e7, 'bab']);
  });

  test('names its own line in the error of a library function', async () => {
    expect(textOf(await run('\nlocal x = ("%d"):format({})'))).toMatch(
      /^ERR user_script:2: bad argument #1 to 'format' .* on @user_script:2\.$/,
    );
  });

  test('that returns a table which contains itself gets an error within its reply', async () => {
    expect(JSON.stringify(textOf(await run('local t = {} t[1] = t return t')))).toContain('reached lua stack limit');
    expect(textOf(await run('error("mine")'))).toMatch(/^ERR user_script:1: mine/);
  });

  test.each(['work()', 'pcall(work)', 'table.sort({3, 1, 2}, function(a, b) work() return a < b end)'])(
    'pauses between the calls of %s, while another script runs',
    async (step) => {
      const others: unknown[] = [];
      const text = `local function work() for i = 1, 1000 do end end
        while #redis.call('ping') > 0 do ${step} end return ARGV[1]`;
      const reply = await run(text, [], ['mine'], {
        runMsMax: 5000,
        pause: async () => void others.push(textOf(await run('return ARGV[1]', [], ['other']))),
        call: (command) => echo(others.length < 2 ? command : []),
      });
      expect([textOf(reply), others]).toEqual(['mine', ['other', 'other']]);
    },
  );

  test('waits for the data of a command, and is interrupted where it cannot pause', async () => {
    let calls = 0;
    const call: ScriptHost['call'] = (command) => (calls++ % 2 === 0 ? Promise.resolve() : echo(command));
    expect(textOf(await run('return redis.call("a")', [], [], { call }))).toEqual(['a']);
    await expect(run('return pcall(redis.call, "a")', [], [], { call })).rejects.toThrow(ScriptInterrupted);
    expect(textOf(await run('return pcall(redis.call, "a")', [], [], { call }))).toBe(1);
  });
});
