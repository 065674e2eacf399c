/* The growing buffer, and the conversions of numbers that the core of Lua uses (sources.patch). */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lauxlib.h"
#include "libraries.h"

void buffer_add(lua_State *L, Buffer *buffer, const void *data, size_t length) {
  size_t needed = buffer->length + length;
  if (needed > buffer->capacity) {
    char *grown = realloc(buffer->data, 2 * needed);
    if (grown == NULL) luaL_error(L, "not enough memory");
    buffer->data = grown;
    buffer->capacity = 2 * needed;
  }
  memcpy(buffer->data + buffer->length, data, length);
  buffer->length = needed;
}

void buffer_add_string(lua_State *L, Buffer *buffer, const void *data, size_t length) {
  uint32_t header = length;
  buffer_add(L, buffer, &header, sizeof header);
  buffer_add(L, buffer, data, length);
}

/*
 * Formats a number like "%.*g". Integers of up to 14 digits bypass sprintf, which is slow because
 * it emulates 128-bit floating point in software. The text is the same for any precision of 14 or
 * more.
 */
int format_number(char *text, double number, int digits) {
  if (digits < 14 || fabs(number) >= 1e14 || number != trunc(number) || (number == 0 && signbit(number)))
    return sprintf(text, "%.*g", digits, number);
  char reversed[16];
  int count = 0, length = 0;
  long long rest = llabs((long long)number);
  do reversed[count++] = (char)('0' + rest % 10);
  while ((rest /= 10) > 0);
  if (number < 0) text[length++] = '-';
  while (count > 0) text[length++] = reversed[--count];
  text[length] = '\0';
  return length;
}

/* Like strtod, with a fast path for decimal integers. */
double read_number(const char *text, char **end) {
  const char *at = text + (*text == '-');
  long long number = 0;
  int digits = 0;
  for (; *at >= '0' && *at <= '9' && digits < 15; digits++) number = 10 * number + (*at++ - '0');
  if (number == 0 || (*at != '\0' && strchr("0123456789.eE", *at) != NULL)) return strtod(text, end);
  *end = (char *)at;
  return (double)(*text == '-' ? -number : number);
}

/* The functions through which cjson formats and parses numbers. */
int fpconv_g_fmt(char *text, double number, int digits) {
  return format_number(text, number, digits);
}

double fpconv_strtod(const char *text, char **end) {
  return read_number(text, end);
}
