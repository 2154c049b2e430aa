// What connects the names of the writes that an undo takes back. Internal to the planner. For any
// thread, one at a time.
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/plan/plan.h"

namespace cairn::plan {

// The recorded moves. They join names into groups, which an undo takes back whole or not at all.
class UndoneMoves {
 public:
    struct Member {
        std::string_view name;
        std::size_t group = 0;   // a number from 1 on; 0: no move has this name
        bool is_source = false;  // of at least one move
        // The name to which the moves have finally taken the value that this one had before them,
        // and the reverse. Null: none, or this one.
        const Member* holder = nullptr;
        const Member* origin = nullptr;
    };

    // Takes the undone changes of whole groups, those of each name newest first. Returns the bytes
    // that it now holds more.
    std::size_t add(const Change& change);
    // Call it once, after the last add() and before the functions below.
    void finish();

    // Returns null unless a move has this name.
    const Member* find(std::string_view name) const;
    // Returns whether the predicate holds for each name of a move.
    bool has_only(const std::function<bool(std::string_view)>& is_allowed) const;
    // In the order of their names.
    const std::vector<const Member*>& group_of(const Member& member) const {
        return groups_[member.group - 1];
    }

 private:
    struct Step {
        Index index = 0;
        Member* from = nullptr;
        Member* to = nullptr;  // null: the value was deleted
    };

    Member& member(const std::string& name);
    void find_groups();
    void follow_values();

    std::map<std::string, Member, std::less<>> members_;
    std::deque<Step> steps_;                          // oldest first
    std::vector<std::vector<const Member*>> groups_;  // the first has the number 1
};

// History from before cluster version 26 doesn't say what has moved. So any content that one name
// has lost and another has got may be the only copy of a value.
class UnrecordedMoves {
 public:
    // Takes the undone changes from that time, with their content. Returns the bytes that it now
    // holds more.
    std::size_t add(const Change& change);

    bool has_got_any() const { return !got_.empty(); }
    // Returns whether the change has lost a content which an added one has got.
    bool may_be_source(const Change& change) const;
    // Says that the undo doesn't give this name its value back.
    void leave(std::string_view name);
    // After all calls of leave(), returns a name whose only copy the change of `name` may destroy.
    // Returns an empty name if there is none.
    std::string_view find_loser(std::string_view name, bool is_deleted) const;

 private:
    struct Content {
        enum class Kind : std::uint8_t { got, replaced, deleted };
        std::size_t hash = 0;
        Kind kind = Kind::got;
    };

    std::map<std::string, std::vector<Content>, std::less<>> contents_;
    std::set<std::size_t> got_;  // hashes
    std::map<std::pair<std::size_t, Content::Kind>, std::string_view> left_;
};

}  // namespace cairn::plan
