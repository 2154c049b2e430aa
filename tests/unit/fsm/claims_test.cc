#include "fsm/access/claims.h"

#include <algorithm>
#include <cstdint>
#include <random>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/access/tokens.h"

namespace cairn::fsm {
namespace {

TEST_CASE("tokens: an identity matches the tokens of its issuer whose claims it has") {
    // Some of these texts look like parts of the index's keys.
    const std::vector<std::string> texts{"", "1", "1:", "1:1", "a", std::string(1, '\0')};
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        CAPTURE(seed);
        std::mt19937_64 random(seed);
        const auto text = [&] { return texts[random() % texts.size()]; };
        const auto claims = [&](std::uint64_t count_max) {
            Claims drawn;
            for (std::uint64_t left = 1 + random() % count_max; left > 0; --left) {
                drawn.emplace(text(), text());
            }
            return drawn;
        };
        TokenTable table;
        for (TokenId id = 1; id <= 300; ++id) {
            table.add({.id = id,
                       .grants = {{"", Access::read}},
                       .issuer = "i" + text(),
                       .claims = claims(3)});
            table.remove(1 + random() % 900);
        }
        for (int round = 0; round < 20; ++round) {
            const std::string issuer = "i" + text();
            const Claims own = claims(60);
            std::vector<TokenId> expected;
            for (const Token* const each : table.tokens()) {
                if (each->issuer == issuer && std::ranges::includes(own, each->claims)) {
                    expected.push_back(each->id);
                }
            }
            CHECK(table.matches_of(issuer, own) == expected);
        }
    }
}

}  // namespace
}  // namespace cairn::fsm
