-- Programs that would crash, block or exhaust the memory of a process without limits. Each starts with its name.

--- loop
while true do end

--- loop in pcall
while true do pcall(function() while true do end end) end

--- pcall of itself
local function f() return pcall(f) end while true do f() end

--- xpcall goes on
while true do xpcall(function() while true do end end, function() while true do end end) end

--- repeat
repeat until false

--- tail calls
local function f() return f() end f()

--- sum
local s = 0 for i = 1, 1e18 do s = s + i end

--- no progress
for i = 2^53, 2^53 + 2 do end

--- step of zero
for i = 2, 1, 0 do end

--- coroutine
coroutine.wrap(function() while true do end end)()

--- yields
local f = coroutine.wrap(function() while true do coroutine.yield() end end) while true do f() end

--- coroutines
local all = {} while true do all[#all+1] = coroutine.create(function() end) end

--- coroutines that run
local all = {}
while true do local c = coroutine.wrap(function() coroutine.yield() end) c() all[#all+1] = c end

--- coroutines in coroutines
local function f() coroutine.wrap(f)() end
while true do pcall(f) end

--- deep coroutines
local all = {}
local function deep(n) if n == 0 then coroutine.yield() else deep(n-1) end
return 1 end
while true do local c = coroutine.wrap(deep) c(1000) all[#all+1] = c end

--- concat
local s = 'x' while true do s = s .. s end

--- concat in pcall
local s = 'x' while true do pcall(function() s = s .. s end) end

--- concat of many
local s = ('x'):rep(1e6) while true do s = s .. s .. s .. s .. s .. s end

--- rep
return #string.rep('x', 1e9)

--- rep of much
return #string.rep(('x'):rep(1e6), 2^52)

--- rep again
local t = {} while true do t[#t+1] = ('x'):rep(1e6) end

--- format width
local t = {} while true do t[#t+1] = string.format('%99d%99d%99d%99d', 1, 2, 3, 4) end

--- format of much
local s = ('%s'):rep(1000) local x = ('y'):rep(1e6) local t = {}
for i = 1, 1000 do t[i] = x end s:format(unpack(t))

--- gsub grows
local s = 'x' while true do s = s:gsub('.', '%0%0') end

--- gsub by a function
local x = ('y'):rep(1e6) return #(('z'):rep(1e4):gsub('.', function() return x end))

--- gsub by a capture
local x = ('y'):rep(1e5) return #x:gsub('^(.*)$', ('%1'):rep(1e4))

--- table.concat
local x, t = ('y'):rep(1e6), {} for i = 1, 1000 do t[i] = x end return #table.concat(t)

--- table.concat again
local t = {} for i = 1, 1e4 do t[i] = i end while true do table.concat(t, ',') end

--- separator
local t = {} for i = 1, 1000 do t[i] = 1 end return #table.concat(t, ('y'):rep(1e6))

--- huge index
local all = {} while true do local t = {} t[60000000] = 1 all[#all+1] = t end

--- insert far away
local all = {} while true do local t = {} table.insert(t, 60000000, 1) all[#all+1] = t end

--- insert at 1
local t = {} while true do table.insert(t, 1, 1) end

--- remove at 1
local t = {} for i = 1, 1e5 do t[i] = i end while true do table.remove(t, 1) t[#t+1] = 1 end

--- tables
local t = {} while true do t = {t} end

--- tables with fields
local all = {} while true do all[#all+1] = {a = 1, b = 2, c = 3} end

--- fields
local t, i = {}, 0 while true do i = i + 1 t['k' .. i] = i end

--- list
local t = {} while true do t[#t+1] = 1 end

--- closures
local all = {} while true do local x = 1 all[#all+1] = function() return x end end

--- rest
local all = {} local function f(...)
return {...} end local t = {} for i = 1, 7000 do t[i] = i end while true do all[#all+1] = f(unpack(t)) end

--- arg
local all = {} local function f(...)
return arg end local t = {} for i = 1, 7000 do t[i] = i end while true do all[#all+1] = f(unpack(t)) end

--- next again
local t = {} for i = 1, 1e5 do t['k' .. i] = i end
while next(t) do t[next(t)] = nil end
while true do next(t) end

--- comparison of much
local a, b = ('x'):rep(4e6), ('x'):rep(4e6) while true do local c = a == b and a <= b and a < b end

--- key of much
local a, t = ('x'):rep(8e6), {} for i = 1, 20 do t[i .. ''] = 1 end while true do local c = t[a] end

--- sort
local t = {} for i = 1, 1e5 do t[i] = i % 100 end
while true do table.sort(t, function(a, b) return true end) end

--- sort by a builtin
local t = {} for i = 1, 1e5 do t[i] = i % 100 end while true do table.sort(t, rawequal) end

--- sort that grows
local t = {3, 2, 1} while true do table.sort(t, function(a, b) t[#t+1] = 1 return a < b end) end

--- __index
local t = setmetatable({}, {__index = function(t, k)
return t[k+1] end}) while true do pcall(function() return t[1] end) end

--- __index of itself
local t = {} setmetatable(t, {__index = t}) while true do pcall(function() return t[1] end) end

--- __newindex
local t = setmetatable({}, {__newindex = function(t, k, v) t[k+1] = v end})
while true do pcall(function() t[1] = 1 end) end

--- __call
local t = {} setmetatable(t, {__call = t}) while true do pcall(t) end

--- __eq
local m = {} m.__eq = function(a, b)
return a == b end local a, b = setmetatable({}, m), setmetatable({}, m) while true do pcall(function() return a == b end) end

--- __tostring
local t = setmetatable({}, {__tostring = function(t)
return tostring(t) end}) while true do pcall(tostring, t) end

--- __concat
local t = setmetatable({}, {__concat = function(a, b)
return a .. b end}) while true do pcall(function() return t .. t end) end

--- find
return string.find(string.rep('a', 5000), string.rep('a-', 50) .. 'b')

--- find again
while true do string.find(string.rep('a', 5000), '.-b') end

--- match of sets
local s = ('a'):rep(1e5) while true do s:match('[' .. ('b'):rep(1e4) .. ']') end

--- gmatch
for w in (('a'):rep(1e5)):gmatch('(a*)*b') do end while true do end

--- balanced
local s = ('('):rep(1e5) while true do s:find('%b()') end

--- frontier
local s = ('a'):rep(1e5) while true do s:find('%f[b]') end

--- back reference
local s = ('a'):rep(1e5) while true do s:find('(a*)%1b') end

--- loadstring
local all = {} while true do all[#all+1] = loadstring('return ' .. ('1,'):rep(3e4) .. '1') end

--- loadstring again
local s = 'return 1' while true do s = 'return loadstring(' .. string.format('%q', s) .. ')' loadstring(s) end

--- load
load(function() return 'x = 1 ' end)

--- unpack again
local function f(...) return f(unpack({...}, 1, 7000)) end f()

--- collectgarbage
while true do collectgarbage() end

--- reverse
local s = ('x'):rep(1e6) while true do s = s:reverse():upper():lower() end

--- byte
local s = ('x'):rep(7000) while true do s:byte(1, -1) end

--- recursion
local function f() return 1 + f() end while true do pcall(f) end

--- random
while true do math.random() end

--- number in blanks
local s = (' '):rep(1e6) .. 1 while true do tonumber(s) end

--- number of many digits
local s = ('1'):rep(1e6) while true do tonumber(s, 16) end

--- pattern of much
local s = ('a'):rep(1e6) while true do ('a'):find(s) end

--- set of much
local s = '[' .. ('%a'):rep(5e5) .. ']' while true do (''):find(s) end

--- set without end
local s = '[' .. ('a'):rep(1e6) while true do pcall(string.gsub, '', s, '') end

--- replacement of nothing
local s = ('%0'):rep(5e5) while true do (''):gsub('', s) end

--- flags of a format
local s = '%' .. (' '):rep(1e6) while true do pcall(string.format, s) end

--- rawequal of much
local a, b = ('x'):rep(1e6), ('x'):rep(1e6) while true do rawequal(a, b) end

--- next behind a long key
local a = ('x'):rep(1e6) local t = {[a] = 1} for i = 1, 20 do t[i .. ''] = 1 end while true do next(t, a) end

--- next in a list with one value
local t = {} for i = 1, 4e4 do t[i] = i end for i = 1, 4e4 - 1 do t[i] = nil end while true do next(t) end

--- pairs of a list with one value
local t = {} for i = 1, 4e4 do t[i] = i end for i = 1, 4e4 - 1 do t[i] = nil end
while true do for k in pairs(t) do break end end

--- empty texts
local all = {} for i = 1, 15000 do all[i] = loadstring('') end
