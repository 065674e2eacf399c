/*
 * The library `cmsgpack`: MessagePack (https://msgpack.org) with the choices of Redis.
 *
 * A table whose keys are 1 to n becomes an array, any other a map. Numbers without a fraction
 * become integers, others the shortest exact fraction. Tables nested deeper than MAX_NESTING become
 * nil.
 */
#include <limits.h>
#include <math.h>
#include <stdint.h>
#include <string.h>

#include "lauxlib.h"
#include "libraries.h"

#define MAX_NESTING 16

static Buffer packed;

/* -- Packing --------------------------------------------------------------------------------- */

/* Adds a type byte and a number in big-endian order. */
static void add(lua_State *L, int type, uint64_t number, int size) {
  unsigned char bytes[9] = {(unsigned char)type};
  for (int i = size; i > 0; number >>= 8) bytes[i--] = (unsigned char)number;
  buffer_add(L, &packed, bytes, (size_t)size + 1);
}

/*
 * Adds the header of a string, an array or a map. A length up to `most` is stored within the type
 * byte `short_type`. A greater length follows its type byte. `type` is the type byte of the
 * shortest such form, whose length field has `smallest` bytes.
 */
static void add_length(lua_State *L, size_t length, int short_type, size_t most, int type, int smallest) {
  if (length <= most) add(L, short_type | (int)length, 0, 0);
  else if (smallest == 1 && length <= 0xFF) add(L, type, length, 1);
  else if (length <= 0xFFFF) add(L, type + (smallest == 1), length, 2);
  else add(L, type + (smallest == 1) + 1, length, 4);
}

static void pack_integer(lua_State *L, int64_t n) {
  if (n >= -32 && n <= 127) add(L, (int)(n & 0xFF), 0, 0);
  else if (n >= 0) {
    if (n <= UINT8_MAX) add(L, 0xCC, (uint64_t)n, 1);
    else if (n <= UINT16_MAX) add(L, 0xCD, (uint64_t)n, 2);
    else if (n <= UINT32_MAX) add(L, 0xCE, (uint64_t)n, 4);
    else add(L, 0xCF, (uint64_t)n, 8);
  } else if (n >= INT8_MIN) add(L, 0xD0, (uint64_t)n, 1);
  else if (n >= INT16_MIN) add(L, 0xD1, (uint64_t)n, 2);
  else if (n >= INT32_MIN) add(L, 0xD2, (uint64_t)n, 4);
  else add(L, 0xD3, (uint64_t)n, 8);
}

static void pack_number(lua_State *L, double number) {
  if (number >= -0x1p63 && number < 0x1p63 && number == trunc(number)) {
    pack_integer(L, (int64_t)number);
    return;
  }
  float single = (float)number;
  if (single == number) {
    uint32_t bits;
    memcpy(&bits, &single, sizeof bits);
    add(L, 0xCA, bits, 4);
  } else {
    uint64_t bits;
    memcpy(&bits, &number, sizeof bits);
    add(L, 0xCB, bits, 8);
  }
}

static void pack_value(lua_State *L, int nesting);

static void pack_table(lua_State *L, int nesting) {
  size_t count = 0;
  double highest = 0;
  int array = 1;
  luaL_checkstack(L, 3, "too many nested tables");
  for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
    count++;
    double key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;
    if (key <= 0 || key > INT_MAX || key != trunc(key)) array = 0;
    else if (key > highest) highest = key;
  }
  if (array && highest == count) {
    add_length(L, count, 0x90, 15, 0xDC, 2);
    for (size_t i = 1; i <= count; i++) {
      lua_rawgeti(L, -1, (int)i);
      pack_value(L, nesting + 1);
      lua_pop(L, 1);
    }
    return;
  }
  add_length(L, count, 0x80, 15, 0xDE, 2);
  for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
    lua_pushvalue(L, -2);
    pack_value(L, nesting + 1);
    lua_pop(L, 1);
    pack_value(L, nesting + 1);
  }
}

/* Packs the value on the top of the stack, and leaves it there. */
static void pack_value(lua_State *L, int nesting) {
  int type = lua_type(L, -1);
  if (type == LUA_TSTRING) {
    size_t length;
    const char *text = lua_tolstring(L, -1, &length);
    add_length(L, length, 0xA0, 31, 0xD9, 1);
    buffer_add(L, &packed, text, length);
  } else if (type == LUA_TNUMBER) pack_number(L, lua_tonumber(L, -1));
  else if (type == LUA_TBOOLEAN) add(L, lua_toboolean(L, -1) ? 0xC3 : 0xC2, 0, 0);
  else if (type == LUA_TTABLE && nesting < MAX_NESTING) pack_table(L, nesting);
  else add(L, 0xC0, 0, 0);
}

static int pack(lua_State *L) {
  int count = lua_gettop(L);
  if (count == 0) return luaL_argerror(L, 0, "MessagePack pack needs input.");
  packed.length = 0;
  luaL_checkstack(L, 1, "too many arguments");
  for (int i = 1; i <= count; i++) {
    lua_pushvalue(L, i);
    pack_value(L, 0);
    lua_pop(L, 1);
  }
  lua_pushlstring(L, packed.data, packed.length);
  return 1;
}

/* -- Unpacking ------------------------------------------------------------------------------- */

typedef struct {
  const unsigned char *at;
  size_t left;
} Input;

static const unsigned char *take(lua_State *L, Input *input, size_t size) {
  if (input->left < size) luaL_error(L, "Missing bytes in input.");
  const unsigned char *taken = input->at;
  input->at += size;
  input->left -= size;
  return taken;
}

static uint64_t take_number(lua_State *L, Input *input, size_t size) {
  uint64_t number = 0;
  for (const unsigned char *bytes = take(L, input, size); size > 0; size--) number = number << 8 | *bytes++;
  return number;
}

static void unpack_string(lua_State *L, Input *input, size_t length) {
  const void *text = take(L, input, length);
  lua_pushlstring(L, text, length);
}

static void unpack_value(lua_State *L, Input *input);

static void unpack_array(lua_State *L, Input *input, size_t count) {
  lua_newtable(L);
  for (size_t i = 1; i <= count; i++) {
    unpack_value(L, input);
    lua_rawseti(L, -2, (int)i);
  }
}

static void unpack_map(lua_State *L, Input *input, size_t count) {
  lua_newtable(L);
  while (count-- > 0) {
    unpack_value(L, input);
    unpack_value(L, input);
    lua_rawset(L, -3);
  }
}

static void unpack_value(lua_State *L, Input *input) {
  luaL_checkstack(L, 3, "too many return values at once; use unpack_one or unpack_limit instead.");
  int type = *take(L, input, 1);
  if (type <= 0x7F) lua_pushnumber(L, type);
  else if (type <= 0x8F) unpack_map(L, input, type & 15);
  else if (type <= 0x9F) unpack_array(L, input, type & 15);
  else if (type <= 0xBF) unpack_string(L, input, type & 31);
  else if (type >= 0xE0) lua_pushnumber(L, type - 256);
  else switch (type) {
    case 0xC0: lua_pushnil(L); break;
    case 0xC2: lua_pushboolean(L, 0); break;
    case 0xC3: lua_pushboolean(L, 1); break;
    case 0xCA: {
      uint32_t bits = (uint32_t)take_number(L, input, 4);
      float number;
      memcpy(&number, &bits, sizeof number);
      lua_pushnumber(L, number);
      break;
    }
    case 0xCB: {
      uint64_t bits = take_number(L, input, 8);
      double number;
      memcpy(&number, &bits, sizeof number);
      lua_pushnumber(L, number);
      break;
    }
    case 0xCC: lua_pushnumber(L, take_number(L, input, 1)); break;
    case 0xCD: lua_pushnumber(L, take_number(L, input, 2)); break;
    case 0xCE: lua_pushnumber(L, take_number(L, input, 4)); break;
    case 0xD0: lua_pushnumber(L, (int8_t)take_number(L, input, 1)); break;
    case 0xD1: lua_pushnumber(L, (int16_t)take_number(L, input, 2)); break;
    case 0xD2: lua_pushnumber(L, (int32_t)take_number(L, input, 4)); break;
    /* Redis reads unsigned 64-bit integers as signed ones. */
    case 0xCF:
    case 0xD3: lua_pushnumber(L, (int64_t)take_number(L, input, 8)); break;
    case 0xD9: unpack_string(L, input, take_number(L, input, 1)); break;
    case 0xDA: unpack_string(L, input, take_number(L, input, 2)); break;
    case 0xDB: unpack_string(L, input, take_number(L, input, 4)); break;
    case 0xDC: unpack_array(L, input, take_number(L, input, 2)); break;
    case 0xDD: unpack_array(L, input, take_number(L, input, 4)); break;
    case 0xDE: unpack_map(L, input, take_number(L, input, 2)); break;
    case 0xDF: unpack_map(L, input, take_number(L, input, 4)); break;
    default: luaL_error(L, "Bad data format in input.");
  }
}

static int unpack(lua_State *L) {
  Input input;
  input.at = (const unsigned char *)luaL_checklstring(L, 1, &input.left);
  int count = 0;
  for (; input.left > 0; count++) unpack_value(L, &input);
  return count;
}

/*
 * Unpacks up to `limit` values. Returns to Lua the offset of the remaining input (-1 if none
 * remains), followed by the values.
 */
static int unpack_some(lua_State *L, lua_Integer limit, lua_Integer offset) {
  Input input;
  input.at = (const unsigned char *)luaL_checklstring(L, 1, &input.left);
  size_t length = input.left;
  if (offset < 0 || limit < 0)
    return luaL_error(L, "Invalid request to unpack with offset of %d and limit of %d.", (int)offset, (int)length);
  if (offset > (lua_Integer)length)
    return luaL_error(L, "Start offset %d greater than input length %d.", (int)offset, (int)length);
  take(L, &input, (size_t)offset);
  if (limit == 0 && offset == 0) return unpack(L);
  lua_settop(L, 1);
  int count = 0;
  for (; input.left > 0 && count < limit; count++) unpack_value(L, &input);
  lua_pushinteger(L, input.left == 0 ? -1 : (lua_Integer)(length - input.left));
  lua_insert(L, 2);
  return count + 1;
}

static int unpack_one(lua_State *L) {
  return unpack_some(L, 1, luaL_optinteger(L, 2, 0));
}

static int unpack_limit(lua_State *L) {
  return unpack_some(L, luaL_checkinteger(L, 2), luaL_optinteger(L, 3, 0));
}

static const luaL_Reg FUNCTIONS[] = {
    {"pack", pack}, {"unpack", unpack}, {"unpack_one", unpack_one}, {"unpack_limit", unpack_limit}, {NULL, NULL}};

int luaopen_cmsgpack(lua_State *L) {
  lua_newtable(L);
  luaL_register(L, NULL, FUNCTIONS);
  return 1;
}
