// Compares Rights with a model that asks, for every name of a request, whether some grant has it.
#include "fsm/access/rights.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <random>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

namespace {

using namespace cairn::fsm;

const std::string zero(1, '\0');
const std::string reserved(reserved_prefix);

// The words, and each of them followed by one more letter.
std::set<std::string> extended(const std::set<std::string>& words, const std::string& letters) {
    std::set<std::string> longer = words;
    for (const std::string& word : words) {
        for (const char letter : letters) {
            longer.insert(word + letter);
        }
    }
    return longer;
}

// The keys and ends of grants and requests.
const std::vector<std::string> bounds = [] {
    const std::string letters = zero + "ab\xff";
    std::set<std::string> words = extended(extended({""}, letters), letters);
    words.insert({".", ".etcd-leases", reserved, reserved + "a", std::string(after_reserved)});
    words.erase("");
    return std::vector(words.begin(), words.end());
}();

// A gap between grants begins at a bound or right after one, so it has one of these names.
const std::set<std::string> names = extended({bounds.begin(), bounds.end()}, zero + "\xff");

bool is_within(const std::string& name, std::string_view first, std::string_view end) {
    return end.empty() ? name == first : name >= first && (end == zero || name < end);
}

bool is_needed(const std::string& name, const NameUse& use) {
    if (use.extent == NameUse::Extent::prefix) {
        return name.starts_with(use.name);
    }
    return name == use.name || is_within(name, use.name, use.end);
}

struct NameModel {
    NameModel(const std::vector<RangeGrant>& grants, Access excluded) {
        for (const RangeGrant& grant : grants) {
            for (const std::string& name : names) {
                if (grant.access != excluded &&
                    is_within(name, grant.names.first, grant.names.end)) {
                    granted.insert(name);
                }
            }
        }
    }
    bool has(const std::string& name) const {
        return granted.contains(name) && (!is_reserved(name) || granted.size() == names.size());
    }
    // The etcd API never returns reserved names, so its ranges may span them.
    bool covers(const NameUse& use) const {
        const bool is_etcd = use.extent == NameUse::Extent::range;
        return std::ranges::all_of(names, [&](const std::string& name) {
            return !is_needed(name, use) || (is_etcd ? granted.contains(name) : has(name));
        });
    }

    std::set<std::string> granted;
};

struct Draw {
    explicit Draw(std::uint64_t seed) : random(seed) {}

    std::size_t below(std::size_t limit) { return random() % limit; }
    const std::string& bound() { return bounds[below(bounds.size())]; }
    std::string_view prefix() { return below(8) == 0 ? std::string_view() : bound(); }
    Access access() {
        return std::array{Access::read, Access::write, Access::write_only}[below(3)];
    }
    NameUse use() {
        const Access wanted = access();
        const std::size_t kind = below(5);
        const std::string_view first = bound();
        return kind == 0   ? NameUse{wanted, first}
               : kind == 1 ? NameUse::of_prefix(wanted, prefix())
               : kind == 2 ? NameUse::of_range(wanted, {first})
                           : NameUse::of_range(wanted, {first, below(6) == 0 ? zero : bound()});
    }
    std::vector<RangeGrant> grants() {
        std::vector<RangeGrant> drawn;
        for (const std::size_t count = below(7); drawn.size() < count;) {
            // Neighbors are the interesting case.
            const bool follows = !drawn.empty() && !drawn.back().names.end.empty() && below(2) == 0;
            NameBounds range{follows ? drawn.back().names.end : below(6) == 0 ? zero : bound(), ""};
            range.end = below(4) == 0 ? "" : below(4) == 0 ? zero : bound();
            if (is_within(range.first, range.first, range.end)) {
                drawn.push_back({range, access()});
            }
        }
        return drawn;
    }

    std::mt19937_64 random;
};

Rights rights_of(const std::vector<RangeGrant>& grants) {
    std::vector<const RangeGrant*> pointers;
    pointers.reserve(grants.size());
    for (const RangeGrant& grant : grants) {
        pointers.push_back(&grant);
    }
    return Rights(pointers);
}

std::set<std::string> names_in(const std::vector<NameBounds>& ranges) {
    std::set<std::string> found;
    for (const NameBounds& range : ranges) {
        REQUIRE_FALSE(range.end.empty());
        for (const std::string& name : names) {
            if (is_within(name, range.first, range.end)) {
                REQUIRE((found.empty() || *found.rbegin() < name));
                found.insert(name);
            }
        }
    }
    return found;
}

TEST_CASE("rights: a user may do what its grants allow for every name of the request") {
    int allowed = 0;
    int refused = 0;
    for (std::uint64_t seed = 0; seed < 400; ++seed) {
        CAPTURE(seed);
        Draw draw(seed);
        const std::vector<RangeGrant> grants = draw.grants();
        const Rights rights = rights_of(grants);
        const NameModel readable(grants, Access::write_only);
        const NameModel writable(grants, Access::read);
        for (int request = 0; request < 100; ++request) {
            CAPTURE(request);
            const NameUse use = draw.use();
            const bool expected = (use.access == Access::write_only || readable.covers(use)) &&
                                  (use.access == Access::read || writable.covers(use));
            REQUIRE(rights.allows(use) == expected);
            ++(expected ? allowed : refused);
        }
        for (const Access access : {Access::admin, Access::backup, Access::backup_all_stores}) {
            REQUIRE_FALSE(rights.allows(NameUse::of_prefix(access, "")));
        }
    }
    CHECK(allowed > 5'000);
    CHECK(refused > 5'000);
}

TEST_CASE("rights: the readable ranges under a prefix have exactly the readable names") {
    for (std::uint64_t seed = 0; seed < 400; ++seed) {
        CAPTURE(seed);
        Draw draw(seed);
        const std::vector<RangeGrant> grants = draw.grants();
        const NameModel readable(grants, Access::write_only);
        for (const std::string_view prefix : {std::string_view(), draw.prefix(), draw.prefix()}) {
            std::set<std::string> expected = names;
            std::erase_if(expected, [&](const std::string& name) {
                return !name.starts_with(prefix) || !readable.has(name);
            });
            REQUIRE(names_in(rights_of(grants).readable_under(prefix)) == expected);
        }
    }
}

TEST_CASE("rights: the merged grants are the same rights, and one of them covers each request") {
    for (std::uint64_t seed = 0; seed < 400; ++seed) {
        CAPTURE(seed);
        Draw draw(seed);
        const std::vector<RangeGrant> grants = draw.grants();
        const Rights rights = rights_of(grants);
        const std::vector<RangeGrant> merged = rights.merged_grants();
        for (const Access excluded : {Access::read, Access::write_only}) {
            REQUIRE(NameModel(merged, excluded).granted == NameModel(grants, excluded).granted);
        }
        for (int request = 0; request < 30; ++request) {
            const NameUse use = draw.use();
            const auto covers = [&use](const RangeGrant& one) {
                return rights_of({one}).allows(use);
            };
            REQUIRE(std::ranges::any_of(merged, covers) == rights.allows(use));
        }
    }
}

// Members of both releases apply the same log, so they must agree.
TEST_CASE("rights: a token may do what the last release allowed it") {
    int allowed = 0;
    for (std::uint64_t seed = 0; seed < 1'000; ++seed) {
        CAPTURE(seed);
        Draw draw(seed);
        std::vector<Grant> grants(1 + draw.below(6));
        for (Grant& grant : grants) {
            grant = {std::string(draw.prefix()), draw.below(2) == 0 ? Access::read : Access::write};
        }
        const auto was_allowed = [&grants](Access access, std::string_view common_prefix) {
            return std::ranges::any_of(grants, [&](const Grant& grant) {
                return common_prefix.starts_with(grant.prefix) &&
                       (access == Access::read || grant.access == Access::write);
            });
        };
        const Rights rights(grants);
        for (int request = 0; request < 50; ++request) {
            CAPTURE(request);
            const NameUse use = draw.use();
            REQUIRE(rights.allows(use) == was_allowed(use.access, use.common_prefix()));
            allowed += rights.allows(use) ? 1 : 0;
        }
        const std::string_view prefix = draw.prefix();
        std::set<std::string> expected = names;
        std::erase_if(expected, [&](const std::string& name) {
            return !name.starts_with(prefix) || !was_allowed(Access::read, name);
        });
        REQUIRE(names_in(rights.readable_under(prefix)) == expected);
    }
    CHECK(allowed > 5'000);
    CHECK(allowed < 45'000);
}

}  // namespace
