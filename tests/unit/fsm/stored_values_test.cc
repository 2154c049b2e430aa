#include "fsm/values/stored_values.h"

#include <cstdint>
#include <map>
#include <random>
#include <string>

#include <doctest/doctest.h>

namespace cairn::fsm {
namespace {

struct Pair {
    void insert(const std::string& name) {
        const Index index = ++last_index;
        values.insert(name, StoredValue{{.bytes = Bytes(name), .index = index}});
        model.emplace(name, index);
    }
    void extract(const std::string& name) {
        const std::unique_ptr<Stored> stored = values.extract(*values.find(name));
        CHECK(stored->name() == name);
        CHECK(stored->index() == model.at(name));
        model.erase(name);
    }
    bool has_same_order() const {
        auto next = values.begin();
        for (const auto& [name, index] : model) {
            if (next == values.end() || next->name() != name || next->index() != index) {
                return false;
            }
            ++next;
        }
        return next == values.end() && values.size() == model.size();
    }
    bool has_same_neighbours(const std::string& name) const {
        const auto is_same = [this](StoredValues::Iterator ours, auto theirs) {
            return theirs == model.end() ? ours == values.end() : ours->name() == theirs->first;
        };
        const Stored* const found = values.find(name);
        const auto known = model.find(name);
        return is_same(values.lower_bound(name), model.lower_bound(name)) &&
               is_same(values.upper_bound(name), model.upper_bound(name)) &&
               (known == model.end() ? found == nullptr
                                     : found != nullptr && found->index() == known->second);
    }

    StoredValues values;
    std::map<std::string, Index> model;
    Index last_index = 0;
};

std::string name_of(std::uint32_t number) {
    const std::string digits = std::to_string(number);
    return std::string(5 - digits.size(), '0') + digits;
}

}  // namespace

TEST_CASE("stored values: sorted names, and then gone from either end or the middle") {
    for (const std::uint32_t step : {1U, 4999U, 1777U}) {
        CAPTURE(step);
        Pair pair;
        CHECK(pair.has_same_order());
        for (std::uint32_t i = 0; i < 5000; ++i) {
            pair.insert(name_of(i));
        }
        CHECK(pair.has_same_order());
        for (std::uint32_t i = 0; i < 5000; ++i) {
            pair.extract(name_of(i * step % 5000));
            CHECK((i % 500 != 0 || pair.has_same_order()));
        }
        CHECK(pair.has_same_order());
        pair.insert("again");
        CHECK(pair.has_same_order());
    }
}

TEST_CASE("stored values: in any order, beside a map") {
    std::mt19937 random(1);
    Pair pair;
    for (int i = 0; i < 60000; ++i) {
        // Grows, shrinks and grows again.
        const bool grows = i / 15000 % 2 == 0;
        const std::string name = name_of(random() % 20000);
        const bool is_there = pair.values.find(name) != nullptr;
        if (!is_there && (grows || random() % 8 == 0)) {
            pair.insert(name);
        } else if (is_there && (!grows || random() % 8 == 0)) {
            pair.extract(name);
        }
        CHECK(pair.has_same_neighbours(name_of(random() % 20000)));
        CHECK((i % 1000 != 0 || pair.has_same_order()));
    }
    CHECK(pair.has_same_order());
}

TEST_CASE("stored values: loaded ones are found like inserted ones") {
    Pair pair;
    for (std::uint32_t i = 0; i < 5000; i += 2) {
        pair.values.load(name_of(i), StoredValue{{.bytes = Bytes("v"), .index = i}});
        pair.model.emplace(name_of(i), i);
    }
    pair.values.finish_loading();
    pair.insert(name_of(7));
    pair.extract(name_of(8));
    CHECK(pair.has_same_order());
    for (std::uint32_t i = 0; i < 5000; ++i) {
        CHECK(pair.has_same_neighbours(name_of(i)));
    }
}

TEST_CASE("stored values: one keeps its author when it gets a deadline, and frees it in the end") {
    const Attribution author("ci");
    const std::string name(512, 'n');
    auto plain = Stored::create(name, {{Bytes("x"), 4}, {.time_ns = 9, .attribution = author}});
    auto expiring = plain->copy();
    StoredValue value = expiring->take();
    value.deadline_ns = 20;
    expiring->put(std::move(value));
    CHECK(plain->deadline_ns() == 0);
    CHECK(expiring->deadline_ns() == 20);
    for (auto* stored : {&plain, &expiring}) {
        CHECK((*stored)->name() == name);
        CHECK((*stored)->attribution().author() == "ci");
        CHECK((*stored)->notes().time_ns == 9);
        stored->reset();
    }
    CHECK_FALSE(author.is_shared());
}

TEST_CASE("stored values: one stays where it is while others come and go") {
    Pair pair;
    pair.insert("m");
    const Stored* const stored = pair.values.find("m");
    for (std::uint32_t i = 0; i < 3000; ++i) {
        pair.insert((i % 2 == 0 ? "a" : "z") + name_of(i));
    }
    for (std::uint32_t i = 0; i < 3000; ++i) {
        pair.extract((i % 2 == 0 ? "a" : "z") + name_of(i));
    }
    CHECK(pair.values.find("m") == stored);
    CHECK(pair.has_same_order());
}

}  // namespace cairn::fsm
