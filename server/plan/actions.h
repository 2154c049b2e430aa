// The planning of each action, and the page that they all fill. Internal to the planner, whose
// contract they share.
#pragma once

#include <cstddef>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "server/plan/planner.h"
#include "server/plan/rules.h"

namespace cairn::plan {

// Passes items to the sink until one of the request's limits is reached.
class PageBuilder {
 public:
    PageBuilder(const Request& request, const Sink& sink) : request_(request), sink_(sink) {}

    const Request& request() const { return request_; }
    const Summary& summary() const { return summary_; }

    // Call it for each name, in their order. Returns false if the name is for the next page.
    [[nodiscard]] bool begin(std::string_view name);
    // Returns whether the request selects this name, and notes that the plan has it.
    bool select(std::string_view name);
    // Returns the rest of the first name under the prefix that the request may select, among those
    // whose rest is after `after_rest`. None: there is no such name.
    std::optional<std::string_view> next_selected(
        std::string_view prefix, const std::optional<std::string>& after_rest) const;
    // Returns the problem if the plan is whole and lacks one of the request's names.
    std::optional<Problem> check_names() const;
    // Says that the plan goes on after this name, unless the page has ended before.
    void end_with(const std::string& name) { summary_.next = summary_.next.value_or(name); }
    // Ends the page if it can't take another name.
    bool ends_if_full();
    void set_permanent_count(std::size_t count) { summary_.permanent_count = count; }

    // At most one of these follows for the name, and for each that it joins.
    void add(Item item);
    void add_unchanged(Item item);
    void add_omitted(Item item, const Omission& omission);
    void add_conflict(Item item, Item::Reason reason, std::string_view detail);
    void count_unchanged() { ++summary_.unchanged_count; }

 private:
    const Request& request_;
    const Sink& sink_;
    Summary summary_;
    std::string last_name_;
    std::set<const std::string*> found_names_;  // of the request
    std::size_t item_count_ = 0;
    std::size_t examined_count_ = 0;
    bool is_sink_full_ = false;
};

Procedure<std::optional<Problem>> plan_action(const Undo& undo, Planning& planning,
                                              PageBuilder& page);
Procedure<std::optional<Problem>> plan_action(const Revert& revert, Planning& planning,
                                              PageBuilder& page);
Procedure<std::optional<Problem>> plan_action(const Copy& copy, Planning& planning,
                                              PageBuilder& page);
Procedure<std::optional<Problem>> plan_action(const Sync& sync, Planning& planning,
                                              PageBuilder& page);

// "12" or "12-14".
std::string range_text(const IndexRange& range);

}  // namespace cairn::plan
