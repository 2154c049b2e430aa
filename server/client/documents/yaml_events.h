// The events of libyaml's parser. For one thread.
#pragma once

#include <functional>
#include <optional>
#include <string_view>

#include <yaml.h>

#include "server/client/documents/document.h"

namespace cairn::client {

struct YamlEvent {
    yaml_event_type_t type = YAML_NO_EVENT;
    std::uint64_t line = 1;
    std::string_view anchor = {};  // the one that a node defines, or that an alias names
    std::string_view tag = {};
    std::string_view text = {};
    DocumentNode::Style style = DocumentNode::Style::any;
    yaml_mark_t begin = {};
    yaml_mark_t end = {};

    bool is_plain() const { return style == DocumentNode::Style::plain; }
    bool opens() const {
        return type == YAML_MAPPING_START_EVENT || type == YAML_SEQUENCE_START_EVENT;
    }
    bool closes() const {
        return type == YAML_MAPPING_END_EVENT || type == YAML_SEQUENCE_END_EVENT;
    }
};

using YamlSink = std::function<std::optional<DocumentError>(const YamlEvent&)>;

// Returns the first error of the text or of `sink`. An event's views are valid during its call. The
// sink gets no alias without an earlier anchor, and nothing deeper than document_depth_max.
std::optional<DocumentError> read_yaml_events(std::string_view text, const YamlSink& sink);

}  // namespace cairn::client
