// The parts of ValueModel that have a budget: earlier versions and idempotency results. They keep
// no order and no sums, but search everything each time that something has to go.
//
// They have the rules of cluster version 8. Before it, the tests never use up a budget.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "fsm/limits.h"
#include "fsm/types.h"

namespace cairn::fsm::test {

class VersionModel {
 public:
    // A value that was replaced or deleted, or a deletion.
    struct Earlier {
        std::string text;
        std::string author;
        std::uint64_t value_bytes = 0;
        std::uint64_t lease_bytes = 0;
        Index ended_at = 0;  // by the next version; a deletion that is the newest: its own index
        std::uint64_t comment_bytes = 0;
    };

    void on_created(const std::string& name, Index index);
    void on_replaced(const std::string& name, const Earlier& old);
    void on_deleted(const std::string& name, const Earlier& old, const Earlier& deletion);
    void set_limit(std::uint64_t bytes_max);
    // After each entry. Returns how many versions and deleted names it forgot.
    int make_room();
    // Forgets until `bytes_max` are left. The limit stays.
    void evict(std::uint64_t bytes_max);

    // Newest first. `current` is the text of the name's value, if it has one.
    std::vector<std::string> texts(const std::string& name,
                                   const std::optional<std::string>& current) const;
    std::uint64_t bytes() const;

 private:
    struct Past {
        std::deque<Earlier> versions;  // newest first
        std::optional<Earlier> deletion;
        bool is_truncated = false;
    };

    static std::uint64_t bytes_of(const std::string& name, const Past& past);
    std::string first_to_go() const;

    std::map<std::string, Past> past_;
    std::uint64_t bytes_max_ = Limits{}.versions_bytes_max;
    std::uint64_t grace_bytes_ = 0;
};

class ResultModel {
 public:
    struct Kept {
        std::string output;
        std::uint64_t fingerprint = 0;
        std::int64_t deadline_ns = 0;
        Index index = 0;
        std::uint64_t owner = 0;
        std::uint64_t bytes = 0;  // of its key and its values
    };

    // Null if the key isn't known.
    const Kept* find(const std::string& key) const;
    void keep(const std::string& key, const Kept& kept, const Limits& limits);
    void expire(std::int64_t time_ns);
    void evict(const Limits& sizes);
    // The model has no rules for the command to forget, so it is given the changed results.
    void replace(Index index, const std::string& output, std::uint64_t value_bytes);

    std::size_t size() const { return kept_.size(); }
    // How often a result with this key had to go before its deadline.
    std::size_t times_forgotten(const std::string& key) const;
    std::size_t forgotten() const { return forgotten_; }

 private:
    std::uint64_t bytes() const;
    std::string first_to_go() const;
    // Returns the result's bytes.
    std::uint64_t forget_one();

    std::map<std::string, Kept> kept_;
    std::map<std::string, std::size_t> times_forgotten_;
    std::size_t forgotten_ = 0;
};

}  // namespace cairn::fsm::test
