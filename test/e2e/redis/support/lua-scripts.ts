import * as fc from 'fast-check';

type Source = fc.Arbitrary<string>;

const oneOf = (words: string): Source => fc.constantFrom(...words.split(' '));
const call = (names: string, ...args: readonly Source[]): Source =>
  fc.tuple(oneOf(names), ...args).map(([name, ...given]) => `${name}(${given.join(', ')})`);

const small = oneOf('0 1 2 3 -1 -2 7 2.5');
const number = fc.oneof(
  small,
  oneOf(
    '0.1 0.125 1e-7 255 65536 -128 -129 -32769 0x7fffffff 0xffffffff 0x100000000 -2147483649 1700000000123 170000000000005 2^53',
  ),
);
const text = oneOf(String.raw`'' 'x' '12' '0x1F' '1e3' 'c0ffee42' 'a:b::c' 'a\0\255/' 'inf' 'ä\n"' ARGV[1]`);
const pattern = oneOf(`'%d+' '[^:]*' '(.)(.)' '^a' '.-c' '%' '()'`);
const json = oneOf(
  String.raw`'[1,2.5,null]' '{"a":{"b":[]}}' '"\\u00e4\\ud83d\\ude00"' '"\\ud83d"' '"a\tb"' '[1,]' '{"a"1}' '0x10' '-inf' '1e400' 'tru' '[1]x' '-'`,
);
const structFormat = oneOf(`'>I4' '<i3' 'l' 'd' 'f' '!4bi' 'Bc0' 's' 'c2x' 'H'`);

/** Lua expressions from the libraries, numbers and Redis calls. They mix types, and are valid often enough. */
const { value } = fc.letrec<{ value: string }>((tie) => {
  const any = tie('value');
  const numeric = fc.oneof(number, any);
  const textual = fc.oneof(text, any);
  return {
    value: fc.oneof(
      { maxDepth: 2, withCrossShrink: true },
      fc.oneof(number, text, oneOf('nil true false {} {3,1,2} {1,nil,3} {a=1,b={2}}')),
      fc.tuple(numeric, oneOf('+ - * / % .. == < and or'), numeric).map((parts) => `(${parts.join(' ')})`),
      fc.tuple(any, any).map((items) => `{${items.join(', ')}}`),
      call('tonumber type cjson.encode cmsgpack.pack redis.sha1hex redis.status_reply', any),
      call('tonumber', text, oneOf('2 10 16 36')),
      call('tostring math.floor math.ceil math.abs math.modf math.frexp bit.tobit bit.bswap bit.tohex', number),
      call('math.max math.min math.fmod bit.band bit.bxor bit.rshift bit.arshift bit.rol', number, number),
      call('string.len string.upper string.reverse string.byte', textual),
      call('string.sub string.byte', textual, small, number),
      call('string.find string.match', textual, pattern),
      call('string.gsub', textual, pattern, oneOf(`'%0%-' '%1' string.upper`)),
      call(
        'string.format',
        oneOf(`'%d' '%+20d' '%020x' '%#o' '%-18X|' '%.16u' '%g' '%.2f' '%.17g' '%q' '%5s'`),
        number,
      ),
      call('unpack next table.concat table.maxn table.remove', any),
      call('cjson.decode', fc.oneof(json, call('cjson.encode', any))),
      call('cmsgpack.unpack cmsgpack.unpack_one', call('cmsgpack.pack', any, any)),
      call('struct.pack', structFormat, number, text),
      call('struct.unpack', structFormat, text),
      number.map(
        (seed) => `(function() math.randomseed(${seed} % 2^31) return math.random(), math.random(1000) end)()`,
      ),
      call('redis.call', oneOf(`'get' 'incr' 'llen' 'type' 'nosuch'`), oneOf('KEYS[1]')),
      call('redis.call', oneOf(`'set' 'rpush'`), oneOf('KEYS[1]'), fc.oneof(number, text, oneOf('nil {}'))),
      // Redis's error tables have a field of its own beside `err`.
      call('redis.pcall', oneOf(`'incr' 'llen'`), oneOf('KEYS[1]')).map((reply) => `${reply}.err`),
    ),
  };
});

/** A script's value is returned as text, so that fractions and types show. The text of an error is compared, too. */
const SHOW = `local function show(v)
  if type(v) == 'number' and v ~= v then return 'nan' end
  if type(v) ~= 'table' then return type(v) .. ' ' .. (type(v) == 'userdata' and '' or type(v) == 'number' and ('%.17g'):format(v) or tostring(v)) end
  local shown = {}
  for key, item in pairs(v) do shown[#shown + 1] = show(key) .. '=' .. show(item) end
  table.sort(shown)
  return '{' .. table.concat(shown, ', ') .. '}'
end`;

/** Scripts that return a text which describes their value or their error. */
export const luaScript: Source = value.map(
  (expression) => `${SHOW} return show({pcall(function() return {${expression}} end)})`,
);
