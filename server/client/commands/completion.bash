_cairn() {
    local rest=${COMP_LINE:0:COMP_POINT} word trimmed line
    local -a words=()
    for word in "${COMP_WORDS[@]:0:COMP_CWORD+1}"; do
        trimmed=${rest#"${rest%%[![:space:]]*}"}
        if [[ ${#words[@]} -gt 0 && $trimmed == "$rest" ]]; then
            words[-1]+=$word
        else
            words+=("$word")
        fi
        rest=${trimmed#"$word"}
    done
    local whole=${words[-1]} program=${words[0]/#\~/$HOME}
    COMPREPLY=()
    [[ $whole == [\"\']* ]] && return
    local i
    for i in "${!words[@]}"; do
        words[i]=${words[i]//\\/}
    done
    while IFS= read -r line; do
        if [[ $line == :files ]]; then
            compopt -o default 2>/dev/null
            continue
        fi
        printf -v word %q "${line%%$'\t'*}"
        COMPREPLY+=("$word")
    done < <("$program" complete "${words[@]:1}" 2>/dev/null)
    local before=${whole%"${COMP_WORDS[COMP_CWORD]}"}
    [[ ${COMP_WORDS[COMP_CWORD]} == [:=]* ]] && before=$whole
    [[ -n $before ]] && COMPREPLY=("${COMPREPLY[@]#"$before"}")
}
complete -F _cairn cairn
