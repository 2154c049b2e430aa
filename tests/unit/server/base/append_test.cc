#include "server/base/append.h"

#include <cstdint>
#include <string>

#include <doctest/doctest.h>

namespace {

using namespace cairn::server;

TEST_CASE("append: texts and numbers of any length follow what was there") {
    for (std::size_t size = 0; size < 300; ++size) {  // around the size of its buffer
        const std::string text(size, 'x');
        std::string out = "before";
        append_all(out, 0U, " ", text, UINT64_MAX, std::string_view(), std::uint8_t{7});
        CHECK(out == "before0 " + text + "184467440737095516157");
    }
}

}  // namespace
