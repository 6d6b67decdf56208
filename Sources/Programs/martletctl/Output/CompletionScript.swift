/// The completion scripts for shells. They call `martletctl __complete` (see `Completion`). Any client can choose a key,
/// so a script must never evaluate a candidate, and must insert it so that the shell expands nothing in it.
enum CompletionScript {
  private static func request(describes: Bool) -> String {
    describes ? "__complete" : "__completeNoDesc"
  }

  /// For bash 4 or later. The package bash-completion is not needed.
  static func bash(describes: Bool) -> String {
    #"""
    # bash completion for martletctl; put it in /etc/bash_completion.d or source it.

    # Sets REPLY to a word without its quotes, and quote to one that is still open.
    _martletctl_unquote() {
      local i char
      REPLY="" quote=""
      for ((i = 0; i < ${#1}; i++)); do
        char="${1:i:1}"
        if [[ "$char" == "\\" && "$quote" != "'" ]]; then
          ((++i))
          REPLY+="${1:i:1}"
        elif [[ "$char" == "$quote" ]]; then
          quote=""
        elif [[ -z "$quote" && "$char" == [\'\"] ]]; then
          quote="$char"
        else
          REPLY+="$char"
        fi
      done
    }

    # Sets REPLY to a text as it must be written behind the open quote $2, which may be empty.
    _martletctl_quote() {
      local i char
      if [[ -z "$2" ]]; then
        printf -v REPLY '%q' "$1"
        return
      fi
      REPLY=""
      for ((i = 0; i < ${#1}; i++)); do
        char="${1:i:1}"
        case "$2$char" in
        \'\' | \"[\"\$\`\\!]) REPLY+="$2\\$char$2" ;;
        *) REPLY+="$char" ;;
        esac
      done
      # readline takes a first quote for the open one, and a last quote for the closing one.
      [[ "$REPLY" == "$2"* ]] && REPLY="$2$REPLY"
      [[ "$REPLY" == *"$2" ]] && REPLY+="$2"
    }

    _martletctl() {
      # bash cuts words at = and :, so they are put together again: what follows no blank goes on.
      local line="${COMP_LINE:0:COMP_POINT}" word words=() i
      for ((i = 0; i <= COMP_CWORD; i++)); do
        word="${COMP_WORDS[i]}"
        if [[ $i == 0 || $line == [[:space:]]* ]]; then
          line="${line#"${line%%[![:space:]]*}"}"
          words+=("")
        fi
        ((i < COMP_CWORD)) || word="$line"
        words[-1]+="$word"
        line="${line#"$word"}"
      done
      # Within $'...' other escapes apply.
      [[ "${words[-1]}" == *\$\'* ]] && return
      # readline replaces only $2, which begins behind an open quote, or else behind the last = or :.
      local lines=() directive quote REPLY before open
      _martletctl_unquote "${words[-1]%"$2"}"
      before="$REPLY" open="$quote"
      for ((i = 1; i < ${#words[@]}; i++)); do
        _martletctl_unquote "${words[i]}" && words[i]="$REPLY"
      done
      mapfile -t lines < <("${words[0]}" \#(request(describes: describes)) "${words[@]:1}" 2>/dev/null)
      ((${#lines[@]})) || return
      directive="${lines[-1]}"
      unset 'lines[-1]'
      COMPREPLY=()
      if ((${#lines[@]} == 0)); then
        [[ "$directive" == :0 ]] && compopt -o default
      elif ((COMP_TYPE == 63 && ${#lines[@]} > 1)); then
        # A list for people: descriptions too.
        for line in "${lines[@]}"; do
          IFS=$'\t' read -r word line <<<"$line"
          printf -v word '%-26s%s' "$word" "${line:+($line)}"
          COMPREPLY+=("$word")
        done
      else
        for line in "${lines[@]%%$'\t'*}"; do
          _martletctl_quote "${line#"$before"}" "$open"
          COMPREPLY+=("$REPLY")
        done
        # A directory of keys goes on behind its slash.
        [[ ${#lines[@]} == 1 && "${COMPREPLY[0]}" == */ ]] && compopt -o nospace
      fi
    }
    complete -F _martletctl martletctl

    """#
  }

  static func zsh(describes: Bool) -> String {
    #"""
    #compdef martletctl
    _martletctl() {
      local -a lines entries directories
      # The last word gets the end of its open quote.
      local directive current="${words[CURRENT]}"
      [[ -n "$QISUFFIX" ]] || current+="${compstate[quote]}"
      lines=("${(@f)$("${(Q)words[1]}" \#(request(describes: describes)) "${(@Q)words[2,CURRENT-1]}" "${(Q)current}" 2>/dev/null)}")
      directive="${lines[-1]}"
      lines[-1]=()
      # In an entry a colon is what a tab is in an answer, and a backslash is an escape.
      entries=("${(@)${(@)${(@)lines//\\/\\\\}//:/\\:}/$'\t'/:}")
      # A value behind = is completed alone.
      [[ "${words[CURRENT]}" == -*=* ]] && compset -P '*='
      if ((${#entries})); then
        # A directory of keys goes on behind its slash.
        directories=("${(@M)entries:#*/}")
        entries=("${(@)entries:#*/}")
        ((${#directories})) && _describe -t directories 'martletctl' directories -S ''
        ((${#entries})) && _describe -t words 'martletctl' entries
      elif [[ "$directive" == :0 ]]; then
        _files
      fi
    }
    if [[ "${funcstack[1]}" == _martletctl ]]; then _martletctl "$@"; else compdef _martletctl martletctl; fi

    """#
  }

  static func fish(describes: Bool) -> String {
    #"""
    # fish completion for martletctl; put it in ~/.config/fish/completions or source it.
    function __martletctl_candidates
        set -l words (commandline -opc)
        set -l typed (commandline -ct)
        set -l current (string unescape -- "$typed")
        set -l lines ($words[1] \#(request(describes: describes)) $words[2..-1] "$current" 2>/dev/null)
        # A value behind = is completed with its flag.
        set -l flag (string match -r -- '^-[^=]*=' "$current")
        for line in $lines[1..-2]
            # fish escapes everything but a leading tilde.
            if test -z "$typed"; and string match -q -- '~*' $line
                continue
            end
            printf '%s%s\n' "$flag" "$line"
        end
        if test "$lines" = :0
            __fish_complete_path "$current"
        end
    end
    complete -c martletctl -e
    complete -c martletctl -f -a '(__martletctl_candidates)'

    """#
  }

  /// For PowerShell 5.1 or later.
  static func powershell(describes: Bool) -> String {
    #"""
    # powershell completion for martletctl; add it to the file that $PROFILE names.
    Register-ArgumentCompleter -Native -CommandName 'martletctl' -ScriptBlock {
        param($wordToComplete, $commandAst, $cursorPosition)

        # The words before the cursor, and the part of a word that it stands behind.
        $words = @()
        $current = ''
        foreach ($element in ($commandAst.CommandElements | Select-Object -Skip 1)) {
            $extent = $element.Extent
            if ($extent.StartOffset -ge $cursorPosition) { break }
            if ($extent.EndOffset -ge $cursorPosition) {
                $current = $extent.Text.Substring(0, $cursorPosition - $extent.StartOffset).Trim('"', "'")
            } else {
                $words += $extent.Text.Trim('"', "'")
            }
        }
        # Older versions leave an empty argument out.
        $last = if ($current -eq '') { '""' } else { $current }
        $program = $commandAst.CommandElements[0].Extent.Text.Trim('"', "'")
        $lines = @(& $program \#(request(describes: describes)) @words $last 2>$null)
        if ($lines.Count -eq 0) { return }
        $directive = [int]$lines[-1].TrimStart(':')
        $candidates = @($lines | Select-Object -SkipLast 1)

        # A value behind = is completed with its flag.
        $flag = if ($current -match '^-[^=]*=') { $Matches[0] } else { '' }
        foreach ($candidate in $candidates) {
            $name, $help = $candidate -split "`t", 2
            # A tool tip must not be empty.
            if (-not $help) { $help = $name }
            # PowerShell inserts the text as it is.
            if ($name -cnotmatch '^(-|[A-Za-z/])[A-Za-z0-9/_.:-]*$') {
                $escaped = [System.Management.Automation.Language.CodeGeneration]::EscapeSingleQuotedStringContent($name)
                $name = "'$escaped'"
            }
            [System.Management.Automation.CompletionResult]::new(
                $flag + $name, $name, 'ParameterValue', $help)
        }
        # Without any result PowerShell completes names of files.
        if ($candidates.Count -eq 0 -and ($directive -band 4)) { '' }
    }

    """#
  }
}
