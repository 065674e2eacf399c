/*
 * Lua 5.1 with the environment of Redis scripts, as a WebAssembly module (build.sh).
 *
 * The host (../instance.ts) writes the input of a call to the buffer that `reserve` returns, and
 * reads the result at `output`. Strings are passed as a 32-bit length and their bytes, replies as
 * RESP. `redis.call` asks the host, which answers at once or later: then the module waits in
 * `host_wait`, which suspends the whole WebAssembly stack.
 *
 * This file does not limit the time: meter.wat does that for all code of the module.
 *
 * The texts of errors and the conversions between Lua and RESP are those of Redis 7.0.
 */
#include <math.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lauxlib.h"
#include "libraries.h"
#include "lualib.h"

#define EXPORT(name) __attribute__((export_name(name)))
#define IMPORT(name) __attribute__((import_module("host"), import_name(name)))

/* Executes a command. Returns the length of the reply in `input`, or -1 if it comes later. */
IMPORT("call") int host_call(const char *request, size_t length, int protocol);
/* Waits for the reply of the last `host_call`. Returns its length. */
IMPORT("wait") int host_wait(void);
/* Writes the SHA-1 in 40 hexadecimal digits. */
IMPORT("sha1") void host_sha1(const char *data, size_t length, char *digest);
IMPORT("log") void host_log(int level, const char *message, size_t length);

static lua_State *state;
static Buffer input, output;
/* The protocol in which the script gets replies, see redis.setresp. */
static int script_protocol;
static int client_protocol;

/* -- Errors ---------------------------------------------------------------------------------- */

/*
 * Pushes {err = text}. A text with a leading '-' has an error code, any other gets ERR.
 */
static void push_error(lua_State *L, const char *text) {
  const char *space = NULL;
  if (*text == '-') space = strchr(++text, ' ');
  const char *message = space == NULL ? text : space + 1;
  size_t length = strlen(message);
  while (length > 0 && strchr("\r\n", message[length - 1]) != NULL) length--;
  while (length > 0 && strchr("\r\n", *message) != NULL) message++, length--;
  lua_createtable(L, 0, 1);
  if (space == NULL) lua_pushliteral(L, "ERR");
  else lua_pushlstring(L, text, space - text);
  lua_pushliteral(L, " ");
  lua_pushlstring(L, message, length);
  lua_concat(L, 3);
  lua_setfield(L, -2, "err");
}

static int raise_error(lua_State *L, const char *text) {
  push_error(L, text);
  return lua_error(L);
}

/*
 * The error handler of a script. Converts the error to a table, and adds the source and line at
 * which it was raised.
 */
static int locate_error(lua_State *L) {
  lua_Debug caller;
  int known = lua_getstack(L, 1, &caller) && lua_getinfo(L, "Sl", &caller);
  if (known && strcmp(caller.what, "C") == 0) known = lua_getstack(L, 2, &caller) && lua_getinfo(L, "Sl", &caller);
  if (!lua_istable(L, 1)) {
    lua_createtable(L, 0, 3);
    lua_pushliteral(L, "ERR ");
    lua_getglobal(L, "tostring");
    lua_pushvalue(L, 1);
    lua_call(L, 1, 1);
    lua_concat(L, 2);
    lua_setfield(L, -2, "err");
    lua_replace(L, 1);
  }
  if (known) {
    lua_pushstring(L, caller.source);
    lua_setfield(L, 1, "source");
    lua_pushinteger(L, caller.currentline);
    lua_setfield(L, 1, "line");
  }
  lua_settop(L, 1);
  return 1;
}

/* -- RESP to Lua ----------------------------------------------------------------------------- */

static const char *push_reply(lua_State *L, const char *at);

/* Pushes {[name] = value}, where the value is on the top of the stack. */
static void wrap(lua_State *L, const char *name) {
  lua_createtable(L, 0, 1);
  lua_insert(L, -2);
  lua_setfield(L, -2, name);
}

/* Pushes a table of `count` entries. A set has `true` for each of its members. */
static const char *push_entries(lua_State *L, const char *at, long long count, int set) {
  lua_createtable(L, 0, (int)count);
  while (count-- > 0) {
    at = push_reply(L, at);
    if (set) lua_pushboolean(L, 1);
    else at = push_reply(L, at);
    lua_rawset(L, -3);
  }
  return at;
}

/* Pushes the reply that begins at `at`. Returns its end. The host writes correct replies. */
static const char *push_reply(lua_State *L, const char *at) {
  const char *line = at + 1;
  const char *end = strchr(line, '\r');
  const char *next = end + 2;
  luaL_checkstack(L, 5, "too many nested replies");
  switch (*at) {
    case '+':
      lua_pushlstring(L, line, end - line);
      wrap(L, "ok");
      return next;
    case '-':
      lua_pushlstring(L, at, end - at);
      push_error(L, lua_tostring(L, -1));
      lua_remove(L, -2);
      lua_pushboolean(L, 1);
      lua_setfield(L, -2, "ignore_error_stats_update");
      return next;
    case ':':
      lua_pushnumber(L, (lua_Number)strtoll(line, NULL, 10));
      return next;
    case '(':
      lua_pushlstring(L, line, end - line);
      wrap(L, "big_number");
      return next;
    case ',':
      lua_pushnumber(L, strtod(line, NULL));
      wrap(L, "double");
      return next;
    case '#':
      lua_pushboolean(L, *line == 't');
      return next;
    case '_':
      lua_pushnil(L);
      return next;
  }
  long long length = strtoll(line, NULL, 10);
  if (length < 0) {
    lua_pushboolean(L, 0);
    return next;
  }
  switch (*at) {
    case '$':
      lua_pushlstring(L, next, length);
      return next + length + 2;
    case '=':
      lua_createtable(L, 0, 2);
      lua_pushlstring(L, next, 3);
      lua_setfield(L, -2, "format");
      lua_pushlstring(L, next + 4, length - 4);
      lua_setfield(L, -2, "string");
      wrap(L, "verbatim_string");
      return next + length + 2;
    case '%':
      next = push_entries(L, next, length, 0);
      wrap(L, "map");
      return next;
    case '~':
      next = push_entries(L, next, length, 1);
      wrap(L, "set");
      return next;
    default:
      lua_createtable(L, (int)length, 0);
      for (int i = 1; i <= length; i++) {
        next = push_reply(L, next);
        lua_rawseti(L, -2, i);
      }
      return next;
  }
}

/* -- Lua to RESP ----------------------------------------------------------------------------- */

/*
 * The maximum nesting depth of tables in a reply. Without a limit, a table that contains itself
 * would cause endless recursion.
 */
#define MAX_NESTING 1000
static int nesting;

/* Not inlined, so that nested tables need little of the stack. */
__attribute__((noinline)) static void write_header(lua_State *L, char type, long long number) {
  char text[24];
  buffer_add(L, &output, text, sprintf(text, "%c%lld\r\n", type, number));
}

static void write_bulk(lua_State *L, const char *data, size_t length) {
  write_header(L, '$', length);
  buffer_add(L, &output, data, length);
  buffer_add(L, &output, "\r\n", 2);
}

/* Writes a one-line RESP value. CR and LF in the text become spaces, as they would end the line. */
static void write_line(lua_State *L, char type, const char *text, size_t length) {
  buffer_add(L, &output, &type, 1);
  buffer_add(L, &output, text, length);
  for (char *at = output.data + output.length - length; at < output.data + output.length; at++)
    if (*at == '\r' || *at == '\n') *at = ' ';
  buffer_add(L, &output, "\r\n", 2);
}

__attribute__((noinline)) static void write_double(lua_State *L, double number) {
  char text[40];
  int length = sprintf(text, "%.17g", number);
  if (client_protocol == 2) write_bulk(L, text, length);
  else write_line(L, ',', text, length);
}

__attribute__((noinline)) static void write_verbatim(lua_State *L, const char *format, const char *text, size_t length) {
  char header[40];
  buffer_add(L, &output, header, sprintf(header, "=%zu\r\n%-3.3s:", length + 4, format));
  buffer_add(L, &output, text, length);
  buffer_add(L, &output, "\r\n", 2);
}

static void write_null(lua_State *L) {
  if (client_protocol == 2) buffer_add(L, &output, "$-1\r\n", 5);
  else buffer_add(L, &output, "_\r\n", 3);
}

/* If the table on the top of the stack has a field `name` of this type, pushes it and returns 1. */
static int push_field(lua_State *L, const char *name, int type) {
  lua_pushstring(L, name);
  lua_rawget(L, -2);
  if (lua_type(L, -1) == type) return 1;
  lua_pop(L, 1);
  return 0;
}

static void write_reply(lua_State *L);

/* Writes the keys of the table on the top, and its values as well if it is a map. */
static void write_entries(lua_State *L, int map) {
  int count = 0;
  for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) count++;
  if (client_protocol == 2) write_header(L, '*', map ? 2 * count : count);
  else write_header(L, map ? '%' : '~', count);
  for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
    lua_pushvalue(L, -2);
    write_reply(L);
    lua_pop(L, 1);
    if (map) write_reply(L);
  }
}

/* Writes an array, which ends at the first nil. */
static void write_array(lua_State *L) {
  int count = 0;
  for (;; lua_pop(L, 1)) {
    lua_rawgeti(L, -1, count + 1);
    if (lua_isnil(L, -1)) break;
    count++;
  }
  lua_pop(L, 1);
  write_header(L, '*', count);
  for (int i = 1; i <= count; i++) {
    lua_rawgeti(L, -1, i);
    write_reply(L);
    lua_pop(L, 1);
  }
}

static void write_table(lua_State *L) {
  int top = lua_gettop(L);
  size_t length;
  const char *text;
  if (push_field(L, "err", LUA_TSTRING)) {
    text = lua_tostring(L, -1);
    write_line(L, '-', text, strlen(text));
  } else if (push_field(L, "ok", LUA_TSTRING)) {
    text = lua_tostring(L, -1);
    write_line(L, '+', text, strlen(text));
  } else if (push_field(L, "double", LUA_TNUMBER)) {
    write_double(L, lua_tonumber(L, -1));
  } else if (push_field(L, "big_number", LUA_TSTRING)) {
    text = lua_tolstring(L, -1, &length);
    if (client_protocol == 2) write_bulk(L, text, length);
    else write_line(L, '(', text, length);
  } else if (push_field(L, "verbatim_string", LUA_TTABLE) && push_field(L, "format", LUA_TSTRING)) {
    const char *format = lua_tostring(L, -1);
    lua_pushvalue(L, -2);
    if (push_field(L, "string", LUA_TSTRING)) {
      text = lua_tolstring(L, -1, &length);
      if (client_protocol == 2) write_bulk(L, text, length);
      else write_verbatim(L, format, text, length);
    } else write_header(L, '*', 0);
  } else {
    lua_settop(L, top);
    if (push_field(L, "map", LUA_TTABLE)) write_entries(L, 1);
    else if (push_field(L, "set", LUA_TTABLE)) write_entries(L, 0);
    else write_array(L);
  }
  lua_settop(L, top);
}

/* Writes the value on the top of the stack, and leaves it there. */
static void write_reply(lua_State *L) {
  size_t length;
  const char *text;
  if (nesting > MAX_NESTING || !lua_checkstack(L, 6)) {
    text = "ERR reached lua stack limit";
    write_line(L, '-', text, strlen(text));
    return;
  }
  switch (lua_type(L, -1)) {
    case LUA_TSTRING:
      text = lua_tolstring(L, -1, &length);
      write_bulk(L, text, length);
      break;
    case LUA_TNUMBER:
      write_header(L, ':', lua_wrap(lua_tonumber(L, -1)));
      break;
    case LUA_TBOOLEAN:
      if (script_protocol == 3 && client_protocol == 3) buffer_add(L, &output, lua_toboolean(L, -1) ? "#t\r\n" : "#f\r\n", 4);
      else if (lua_toboolean(L, -1)) write_header(L, ':', 1);
      else if (script_protocol == 3) write_header(L, ':', 0);
      else write_null(L);
      break;
    case LUA_TTABLE:
      nesting++;
      write_table(L);
      nesting--;
      break;
    default:
      write_null(L);
  }
}

/* -- The table `redis` ----------------------------------------------------------------------- */

static int execute_command(lua_State *L, int raise) {
  int count = lua_gettop(L);
  const char *refusal = NULL;
  output.length = 0;
  if (count == 0) refusal = "Please specify at least one argument for this redis lib call";
  for (int i = 1; i <= count && refusal == NULL; i++) {
    char number[40];
    size_t length = 0;
    const char *text = number;
    if (lua_type(L, i) == LUA_TNUMBER) length = format_number(number, lua_tonumber(L, i), 17);
    else text = lua_tolstring(L, i, &length);
    if (text == NULL) refusal = "Lua redis lib command arguments must be strings or integers";
    else buffer_add_string(L, &output, text, length);
  }
  lua_settop(L, 0);
  if (refusal != NULL) {
    push_error(L, refusal);
    return raise ? lua_error(L) : 1;
  }
  if (host_call(output.data, output.length, script_protocol) < 0) host_wait();
  raise = raise && input.data[0] == '-';
  push_reply(L, input.data);
  return raise ? lua_error(L) : 1;
}

static int redis_call(lua_State *L) {
  return execute_command(L, 1);
}

static int redis_pcall(lua_State *L) {
  return execute_command(L, 0);
}

static int redis_error_reply(lua_State *L) {
  if (lua_gettop(L) != 1 || lua_type(L, 1) != LUA_TSTRING) push_error(L, "wrong number or type of arguments");
  else {
    const char *text = lua_tostring(L, 1);
    push_error(L, *text == '-' ? text : lua_pushfstring(L, "-%s", text));
  }
  return 1;
}

static int redis_status_reply(lua_State *L) {
  if (lua_gettop(L) != 1 || lua_type(L, 1) != LUA_TSTRING) push_error(L, "wrong number or type of arguments");
  else wrap(L, "ok");
  return 1;
}

static int redis_sha1hex(lua_State *L) {
  size_t length = 0;
  char digest[40];
  if (lua_gettop(L) != 1) return raise_error(L, "wrong number of arguments");
  const char *data = lua_tolstring(L, 1, &length);
  host_sha1(data, length, digest);
  lua_pushlstring(L, digest, sizeof digest);
  return 1;
}

static int redis_log(lua_State *L) {
  int count = lua_gettop(L);
  if (count < 2) return raise_error(L, "redis.log() requires two arguments or more.");
  if (!lua_isnumber(L, 1)) return raise_error(L, "First argument must be a number (log level).");
  int level = lua_tonumber(L, 1);
  if (level < 0 || level > 3) return raise_error(L, "Invalid debug level.");
  output.length = 0;
  for (int i = 2; i <= count; i++) {
    size_t length;
    const char *text = lua_tolstring(L, i, &length);
    if (text == NULL) continue;
    if (i > 2) buffer_add(L, &output, " ", 1);
    buffer_add(L, &output, text, length);
  }
  host_log(level, output.data, output.length);
  return 0;
}

static int redis_setresp(lua_State *L) {
  if (lua_gettop(L) != 1) return raise_error(L, "redis.setresp() requires one argument.");
  int protocol = lua_tonumber(L, 1);
  if (protocol != 2 && protocol != 3) return raise_error(L, "RESP version must be 2 or 3.");
  script_protocol = protocol;
  return 0;
}

/* Outside of the debugger, redis.breakpoint and redis.debug have no effect. */
static int redis_breakpoint(lua_State *L) {
  lua_pushboolean(L, 0);
  return 1;
}

static int redis_debug(lua_State *L) {
  (void)L;
  return 0;
}

static int redis_replicate_commands(lua_State *L) {
  lua_pushboolean(L, 1);
  return 1;
}

static const luaL_Reg REDIS_FUNCTIONS[] = {
    {"call", redis_call},
    {"pcall", redis_pcall},
    {"error_reply", redis_error_reply},
    {"status_reply", redis_status_reply},
    {"sha1hex", redis_sha1hex},
    {"log", redis_log},
    {"setresp", redis_setresp},
    {"breakpoint", redis_breakpoint},
    {"debug", redis_debug},
    {"replicate_commands", redis_replicate_commands},
    {NULL, NULL},
};

static const char *const LOG_LEVELS[] = {"LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING"};

/* -- Functions that replace those of Lua ----------------------------------------------------- */

/* Lua's pcall, except that an error table raised by redis.call is converted to its message. */
static int protected_call(lua_State *L) {
  luaL_checkany(L, 1);
  int failed = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0);
  if (failed && lua_istable(L, -1)) {
    lua_getfield(L, -1, "err");
    if (lua_isstring(L, -1)) lua_replace(L, -2);
    else lua_pop(L, 1);
  }
  lua_pushboolean(L, !failed);
  lua_insert(L, 1);
  return lua_gettop(L);
}

/* The settings of the garbage collector would outlive the script, so they cannot be changed. */
static int collect_garbage(lua_State *L) {
  static const char *const OPTIONS[] = {"collect", "count", "step", "stop", "restart", "setpause", "setstepmul", NULL};
  int option = luaL_checkoption(L, 1, "collect", OPTIONS);
  if (option == 1) lua_pushnumber(L, lua_gc(L, LUA_GCCOUNT, 0) + lua_gc(L, LUA_GCCOUNTB, 0) / 1024.0);
  else if (option == 2) lua_pushboolean(L, lua_gc(L, LUA_GCSTEP, luaL_optint(L, 2, 0)));
  else lua_pushinteger(L, option == 0 ? lua_gc(L, LUA_GCCOLLECT, 0) : 0);
  return 1;
}

/*
 * math.random is lrand48 of POSIX, as in Redis, so a seed gives the same numbers. The sequence goes
 * on from script to script, unless the script or the host sets a seed.
 */
static uint64_t random_sequence, script_sequence;
static int seeded;

static int math_randomseed(lua_State *L) {
  script_sequence = (uint64_t)(uint32_t)luaL_checkint(L, 1) << 16 | 0x330E;
  seeded = 1;
  return 0;
}

static int math_random(lua_State *L) {
  uint64_t *sequence = seeded ? &script_sequence : &random_sequence;
  *sequence = (*sequence * 0x5DEECE66D + 0xB) & 0xFFFFFFFFFFFF;
  double drawn = (double)((*sequence >> 17) % INT32_MAX) / INT32_MAX;
  int count = lua_gettop(L);
  if (count == 0) {
    lua_pushnumber(L, drawn);
    return 1;
  }
  if (count > 2) return luaL_error(L, "wrong number of arguments");
  int low = count == 1 ? 1 : luaL_checkint(L, 1);
  int high = luaL_checkint(L, count);
  luaL_argcheck(L, low <= high, count, "interval is empty");
  lua_pushnumber(L, floor(drawn * (int)((unsigned)high - low + 1)) + low);
  return 1;
}

/* -- Environment ----------------------------------------------------------------------------- */

/*
 * The default settings of cjson. They are restored after a script that has changed any, because the
 * next script in this Lua state would otherwise inherit the change.
 */
static const char CJSON_DEFAULTS[] =
    "cjson.encode_sparse_array(false, 2, 10) cjson.encode_max_depth(1000) cjson.decode_max_depth(1000) "
    "cjson.encode_number_precision(14) cjson.encode_keep_buffer(true) cjson.encode_invalid_numbers(false) "
    "cjson.decode_invalid_numbers(true)";
static const char *const CJSON_SETTINGS[] = {
    "encode_sparse_array", "encode_max_depth",       "decode_max_depth",       "encode_number_precision",
    "encode_keep_buffer",  "encode_invalid_numbers", "decode_invalid_numbers", NULL};
static int cjson_changed;

static int set_cjson(lua_State *L) {
  cjson_changed = 1;
  lua_pushvalue(L, lua_upvalueindex(1));
  lua_insert(L, 1);
  lua_call(L, lua_gettop(L) - 1, LUA_MULTRET);
  return lua_gettop(L);
}

static int missing_global(lua_State *L) {
  return luaL_error(L, "Script attempted to access nonexistent global variable '%s'", luaL_checkstring(L, 2));
}

/*
 * Makes the table on the top of the stack read-only, with all nested tables and their metatables.
 */
static void protect(lua_State *L) {
  if (lua_isreadonly(L, -1)) return;
  lua_setreadonly(L, -1, 1);
  luaL_checkstack(L, 3, NULL);
  for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1))
    if (lua_istable(L, -1)) protect(L);
  if (lua_getmetatable(L, -1)) {
    protect(L);
    lua_pop(L, 1);
  }
}

static void open_library(lua_State *L, const char *name, lua_CFunction open) {
  lua_pushcfunction(L, open);
  lua_pushstring(L, name);
  lua_call(L, 1, 1);
  if (*name != '\0') lua_setglobal(L, name);
  else lua_pop(L, 1);
}

static int prepare(lua_State *L) {
  int version = (int)lua_tointeger(L, 1);
  open_library(L, "", luaopen_base);
  open_library(L, LUA_TABLIBNAME, luaopen_table);
  open_library(L, LUA_STRLIBNAME, luaopen_string);
  open_library(L, LUA_MATHLIBNAME, luaopen_math);
  open_library(L, "cjson", luaopen_cjson);
  open_library(L, "bit", luaopen_bit);
  open_library(L, "struct", luaopen_struct);
  open_library(L, "cmsgpack", luaopen_cmsgpack);
  static const char *const REMOVED[] = {"dofile", "loadfile", "print", "getfenv", "setfenv", "newproxy", "require", "module", NULL};
  for (const char *const *name = REMOVED; *name != NULL; name++) {
    lua_pushnil(L);
    lua_setglobal(L, *name);
  }
  lua_register(L, "pcall", protected_call);
  lua_register(L, "collectgarbage", collect_garbage);
  lua_getglobal(L, "math");
  lua_pushcfunction(L, math_random);
  lua_setfield(L, -2, "random");
  lua_pushcfunction(L, math_randomseed);
  lua_setfield(L, -2, "randomseed");
  lua_getglobal(L, "cjson");
  for (const char *const *name = CJSON_SETTINGS; *name != NULL; name++) {
    lua_getfield(L, -1, *name);
    lua_pushcclosure(L, set_cjson, 1);
    lua_setfield(L, -2, *name);
  }
  luaL_register(L, "redis", REDIS_FUNCTIONS);
  for (int level = 0; level < 4; level++) {
    lua_pushinteger(L, level);
    lua_setfield(L, -2, LOG_LEVELS[level]);
  }
  lua_pushinteger(L, version);
  lua_setfield(L, -2, "REDIS_VERSION_NUM");
  lua_pushfstring(L, "%d.%d.%d", version >> 16, version >> 8 & 0xFF, version & 0xFF);
  lua_setfield(L, -2, "REDIS_VERSION");
  lua_createtable(L, 0, 1);
  lua_pushcfunction(L, missing_global);
  lua_setfield(L, -2, "__index");
  lua_setmetatable(L, LUA_GLOBALSINDEX);
  lua_pushvalue(L, LUA_GLOBALSINDEX);
  protect(L);
  lua_pushliteral(L, "");
  lua_getmetatable(L, -1);
  protect(L);
  return 0;
}

/* -- Interface ------------------------------------------------------------------------------- */

/* Makes room for an input of `bytes`. Returns its address, or 0 if there is no memory. */
EXPORT("reserve") char *reserve(size_t bytes) {
  if (input.capacity < bytes) {
    free(input.data);
    input.data = malloc(bytes);
    input.capacity = input.data == NULL ? 0 : bytes;
  }
  return input.data;
}

EXPORT("output") const char *get_output(void) {
  return output.data;
}

static void *allocate(void *context, void *block, size_t old_size, size_t size) {
  (void)context, (void)old_size;
  if (size > 0) return realloc(block, size);
  free(block);
  return NULL;
}

/* Begins a new sequence of math.random. */
EXPORT("seed") void seed_random(uint32_t seed) { random_sequence = (uint64_t)seed << 16 | 0x330E; }

/*
 * Creates the Lua state. Must be called once. `version` is the Redis version that scripts see, with
 * one byte each for major, minor and patch.
 */
EXPORT("create") int create(int version, uint32_t seed) {
  seed_random(seed);
  state = lua_newstate(allocate, NULL);
  if (state == NULL) return 0;
  lua_pushcfunction(state, prepare);
  lua_pushinteger(state, version);
  return lua_pcall(state, 1, 0, 0) == 0;
}

/*
 * Compiles the script in `input`. Returns its number, or the negative length of the error message
 * in `output`.
 */
EXPORT("compile") int compile(size_t length) {
  output.length = 0;
  if (luaL_loadbuffer(state, input.data, length, "@user_script") == 0) return luaL_ref(state, LUA_REGISTRYINDEX);
  const char *message = lua_tostring(state, -1);
  buffer_add(state, &output, message, strlen(message));
  lua_pop(state, 1);
  return -(int)output.length;
}

EXPORT("forget") void forget(int script) {
  luaL_unref(state, LUA_REGISTRYINDEX, script);
}

typedef struct {
  int script, keys, args;
} Run;

/* Sets a global to the next `count` strings of the input. Returns their end. */
static const char *set_strings(lua_State *L, const char *name, const char *at, int count) {
  lua_createtable(L, count, 0);
  for (int i = 1; i <= count; i++) {
    uint32_t length;
    memcpy(&length, at, sizeof length);
    lua_pushlstring(L, at + sizeof length, length);
    lua_rawseti(L, -2, i);
    at += sizeof length + length;
  }
  lua_setreadonly(L, LUA_GLOBALSINDEX, 0);
  lua_setglobal(L, name);
  lua_setreadonly(L, LUA_GLOBALSINDEX, 1);
  return at;
}

static void write_error(lua_State *L, const char *text) {
  output.length = 0;
  write_line(L, '-', text, strlen(text));
}

static int run_protected(lua_State *L) {
  const Run *run = lua_touserdata(L, 1);
  char sha[41] = {0};
  memcpy(sha, input.data, 40);
  const char *args = set_strings(L, "KEYS", input.data + 40, run->keys);
  set_strings(L, "ARGV", args, run->args);
  lua_pushcfunction(L, locate_error);
  lua_rawgeti(L, LUA_REGISTRYINDEX, run->script);
  int failed = lua_pcall(L, 0, 1, -2);
  output.length = 0;
  nesting = 0;
  if (!failed) write_reply(L);
  else if (!lua_istable(L, -1)) write_error(L, lua_pushfstring(L, "ERR Error running script %s, %s", sha, lua_tostring(L, -1)));
  else {
    /*
     * Read the error's fields with rawget. A metamethod could call commands after the script's end.
     */
    int error = lua_gettop(L);
    static const char *const FIELDS[] = {"err", "source", "line", NULL};
    for (const char *const *name = FIELDS; *name != NULL; name++) {
      lua_pushstring(L, *name);
      lua_rawget(L, error);
    }
    const char *text = lua_isstring(L, -3) ? lua_tostring(L, -3) : "ERR unknown error";
    if (lua_isstring(L, -2) && lua_isstring(L, -1))
      text = lua_pushfstring(L, "%s script: %s, on %s:%s.", text, sha, lua_tostring(L, -2), lua_tostring(L, -1));
    write_error(L, text);
  }
  return 0;
}

/*
 * Runs a compiled script. `input` has its SHA-1, the keys and the arguments; the reply in RESP is
 * written to `output`. Returns its length.
 */
EXPORT("run") size_t run(int script, int keys, int args, int protocol) {
  Run run = {script, keys, args};
  client_protocol = protocol;
  script_protocol = 2;
  seeded = 0;
  if (lua_cpcall(state, run_protected, &run) != 0)
    write_error(state, lua_pushfstring(state, "ERR Error running script: %s", lua_tostring(state, -1)));
  lua_settop(state, 0);
  if (cjson_changed) {
    (void)luaL_dostring(state, CJSON_DEFAULTS);
    lua_settop(state, 0);
    cjson_changed = 0;
  }
  return output.length;
}
