/**
 * Lua code that adds the parts of 5.1 that 5.3 lacks and builds the scripts' globals. Scripts share one state, so each library is wrapped
 * in a read-only proxy table. The chunk's argument `...` holds the functions that are written in TypeScript.
 */
export const PRELUDE = `
local native = ...
local setmetatable, rawset, error, type, select, tostring = setmetatable, rawset, error, type, select, tostring
local fixed = setmetatable({}, { __mode = 'k' })

local function readonly(library)
  local shown = setmetatable({}, {
    __index = library,
    __newindex = function() error('Attempt to modify a readonly table', 2) end,
    __metatable = false,
  })
  fixed[shown] = true
  return shown
end

local function pick(library, names)
  local picked = {}
  for name in names:gmatch('%S+') do picked[name] = library[name] end
  return picked
end

local strings = pick(string, 'byte char find gmatch gsub len lower match reverse sub upper')
local rep, format, replace, truncate = string.rep, string.format, string.gsub, math.modf
function strings.rep(text, count)
  if text == '' then return '' end
  return rep(text, count)
end
-- Whole numbers may be longer than 32 bits.
function strings.format(pattern, ...)
  local args, at = { ... }, 0
  pattern = replace(pattern, '%%([-+ #0]*)(%d*)(%.?%d*)(.)', function(flags, width, precision, kind)
    if kind == '%' then return nil end
    at = at + 1
    if kind == 'i' or kind == 'd' then
      local number = tonumber(args[at])
      if number then args[at] = truncate(number) end
      return '%' .. flags .. width .. '.0f'
    end
    if kind == 's' and args[at] ~= nil then args[at] = tostring(args[at]) end
  end)
  return format(pattern, table.unpack(args, 1, select('#', ...)))
end
for name, search in pairs({ find = string.find, match = string.match, gsub = string.gsub }) do
  strings[name] = function(text, pattern, ...) return native.search(search, text, pattern, ...) end
end
function strings.gmatch(text, pattern)
  local nextMatch = string.gmatch(text, pattern)
  return function() return native.search(nextMatch, text, pattern) end
end
getmetatable('').__index = readonly(strings)
getmetatable('').__metatable = false

local tables = pick(table, 'concat insert remove sort')
function tables.getn(t) return #t end
function tables.maxn(t)
  local highest = 0
  for key in pairs(t) do if type(key) == 'number' and key > highest then highest = key end end
  return highest
end
function tables.foreach(t, f)
  for key, value in pairs(t) do
    local result = f(key, value)
    if result ~= nil then return result end
  end
end
function tables.foreachi(t, f)
  for i = 1, #t do
    local result = f(i, t[i])
    if result ~= nil then return result end
  end
end

local maths = pick(math, 'abs acos asin atan ceil cos deg exp floor fmod huge log max min modf pi rad sin sqrt tan')
maths.mod = maths.fmod
function maths.pow(x, y) return x ^ y end
function maths.log10(x) return math.log(x, 10) end
function maths.ldexp(x, e) return x * 2 ^ e end
function maths.frexp(x)
  if x == 0 or x ~= x or x == math.huge or x == -math.huge then return x, 0 end
  local e = math.floor(math.log(math.abs(x), 2)) + 1
  local m = x / 2 ^ e
  if math.abs(m) >= 1 then return m / 2, e + 1 end
  return m, e
end
function maths.cosh(x) return (math.exp(x) + math.exp(-x)) / 2 end
function maths.sinh(x) return (math.exp(x) - math.exp(-x)) / 2 end
function maths.tanh(x) return maths.sinh(x) / maths.cosh(x) end
function maths.atan2(y, x) return math.atan(y, x) end
-- The same numbers each time, as in Redis.
local seed = 0
function maths.randomseed(x) seed = x end
function maths.random(m, n)
  local drawn
  drawn, seed = native.random(seed)
  if not m then return drawn end
  if not n then m, n = 1, m end
  if m > n then error('bad argument #' .. (m == 1 and 1 or 2) .. " to 'random' (interval is empty)", 2) end
  return math.floor(drawn * (n - m + 1)) + m
end

local globals = pick(_G, 'assert error getmetatable ipairs next pairs pcall rawequal rawget select setmetatable tonumber tostring type xpcall')
-- Some scripts try how much fits: it is as much as in 5.1.
local unpack, unpacked_max = table.unpack, 7999
function globals.unpack(list, first, last)
  first, last = first or 1, last or #list
  if last - first >= unpacked_max then error('too many results to unpack', 2) end
  return unpack(list, first, last)
end
globals._VERSION = 'Lua 5.1'
function globals.rawset(t, key, value)
  if fixed[t] then error('Attempt to modify a readonly table', 2) end
  return rawset(t, key, value)
end
globals.string, globals.table, globals.math = readonly(strings), readonly(tables), readonly(maths)
for name, library in pairs(native.libraries) do globals[name] = readonly(library) end

setmetatable(globals, {
  __index = function(_, name)
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
  end,
})
-- A table, not a function: scripts look up a global for nearly each thing they do.
local environment = setmetatable({}, {
  __index = globals,
  __newindex = function() error('Attempt to modify a readonly table', 2) end,
  __metatable = false,
})
fixed[environment] = true
globals._G = environment
return environment, function(keys, argv)
  globals.KEYS, globals.ARGV, seed = keys, argv, 0
end
`;
