/**
 * Lua code that builds the scripts' globals from the state's own. Scripts share a state, so they see each library through an empty table
 * that rejects writes. It returns the scripts' environment, the table behind it, a list of all read-only tables, and a function that copies
 * what one of these shows.
 */
export const PRELUDE = `
local error, pairs, setmetatable, tostring, collect = error, pairs, setmetatable, tostring, collectgarbage
local proxies, contents = {}, {}

local function refuse() error('Attempt to modify a readonly table', 2) end

local function readonly(content, shownMetatable)
  local proxy = setmetatable({}, { __index = content, __newindex = refuse, __metatable = shownMetatable or false })
  proxies[#proxies + 1], contents[proxy] = proxy, content
  return proxy
end

-- A new cjson has settings of its own, which are in force during its calls.
local cjson, pcall, type, swap_settings = cjson, pcall, type, cjson.swap_settings
cjson.swap_settings = nil
function cjson.new()
  local module, own = {}, nil
  local function finish(outer, ok, ...)
    own = swap_settings(outer)
    if not ok then error((...), 0) end
    return ...
  end
  for name, member in pairs(cjson) do
    module[name] = type(member) ~= 'function' and member or function(...)
      local outer = swap_settings(own)
      return finish(outer, pcall(member, ...))
    end
  end
  return module
end

local globals = {}
for name in ([[
  _VERSION assert error gcinfo getmetatable ipairs loadstring next pairs pcall rawequal rawget rawset select setmetatable tonumber tostring
  type unpack xpcall
]]):gmatch('%S+') do globals[name] = _G[name] end
for name in ('bit cjson cmsgpack math os redis string struct table'):gmatch('%S+') do globals[name] = readonly(_G[name]) end

-- The other options would change the collector for later scripts.
function globals.collectgarbage(option)
  if option == nil or option == 'collect' or option == 'count' or option == 'step' then return collect(option) end
  return 0
end

getmetatable('').__metatable = readonly({ __index = globals.string })
setmetatable(globals, {
  __index = function(_, name)
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
  end,
})
globals._G = readonly(globals, readonly({}))

return globals._G, globals, proxies, function(proxy)
  local copy = {}
  for key, value in pairs(contents[proxy]) do copy[key] = value end
  return copy
end
`;
