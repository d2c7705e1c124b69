-- Calls the command ARGV[2], ARGV[3], ... and appends its reply to a list. ARGV[1] is the mode.
-- The golden hashes of released versions cover every byte of this script.
local function show(v)
  if type(v) == 'number' then return string.format('%.17g', v) end
  if type(v) ~= 'table' then return type(v) .. ':' .. tostring(v) end
  local parts = {}
  for key, value in pairs(v) do parts[#parts + 1] = tostring(key) .. '=' .. show(value) end
  return '{' .. table.concat(parts, ' ') .. '}'
end

local seen = {}
local function call(args)
  local reply = show(redis.pcall(unpack(args)))
  seen[#seen + 1] = string.sub(table.concat(args, ' '), 1, 120) .. ' -> ' .. reply
end

local args = {unpack(ARGV, 2)}

-- Calls the command with another first argument, cut short, and with each other argument wrong in turn.
local function variants(first)
  local function try(at, word, length)
    local changed = {unpack(args, 1, length)}
    changed[2] = first
    if at then changed[at] = word end
    redis.call('DEL', 'no-key', 'a-hash')
    redis.call('SET', 'a-string', 'text')
    redis.call('HSET', 'a-hash', 'field', 'text')
    call(changed)
  end
  for length = 2, #args do try(nil, nil, length) end
  for at = 3, #args + 1 do
    for _, word in ipairs({'', '-1', '0', 'junk', '99999999999999999999'}) do try(at, word, #args) end
  end
end

if ARGV[1] == '3' then redis.setresp(3) end
if ARGV[1] == 'variants' and #args > 1 and #args <= 16 and #table.concat(args) < 1000 then
  variants('no-key')
  variants(string.sub(args[1], 1, 1) == 'H' and 'a-string' or 'a-hash')
  variants(args[2])
end
call(args)
seen[#seen + 1] = 'allowed: ' .. show({pcall(redis.acl_check_cmd, unpack(args))})
redis.call('SELECT', 15)
return redis.call('RPUSH', 'replies', table.concat(seen, '\n'))
