#include "server/client/api/json.h"

#include <array>
#include <random>
#include <string>

#include <doctest/doctest.h>

namespace cairn::client {
namespace {

// Its objects often repeat a key.
std::string random_json_text(std::mt19937_64& dice, int depth) {
    constexpr std::array scalars{"null", "true", "-1", "18446744073709551615", "1.5", R"("a\n")"};
    if (depth == 0 || dice() % 4 == 0) {
        return scalars.at(dice() % scalars.size());
    }
    const bool is_object = dice() % 2 == 0;
    std::string members;
    for (std::uint64_t left = dice() % 5; left > 0; --left) {
        members += is_object ? '"' + std::to_string(dice() % 5) + "\":" : "";
        members += random_json_text(dice, depth - 1) + (left > 1 ? "," : "");
    }
    return is_object ? '{' + members + '}' : '[' + members + ']';
}

TEST_CASE("client: parse_json() builds and rejects what the library does") {
    std::mt19937_64 dice(1);
    for (int round = 0; round < 1000; ++round) {
        std::string text = random_json_text(dice, 4);
        if (round % 2 == 0) {
            text.erase(dice() % text.size(), 1);
        }
        CAPTURE(text);
        CHECK(parse_json(text).dump() == Json::parse(text, nullptr, false).dump());
    }
    CHECK(parse_json("").is_discarded());
}

}  // namespace
}  // namespace cairn::client
