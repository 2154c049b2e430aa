// A parsed value, or one printable line that says what is wrong with the text. The caller prepends
// where the text came from, such as the option.
#pragma once

#include <string>
#include <utility>

#include "server/base/expected.h"

namespace cairn::server {

inline Error parse_error(std::string text) {
    return Error::invalid(std::move(text));
}

template <class T>
using ParseResult = Expected<T>;

}  // namespace cairn::server
