import ArgumentParser
import MartletOfflineTools

struct ConfirmMoveCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "confirm-move",
    abstract: "Let a copied data directory replace its original, which must never run again.",
    discussion: """
      For a member that has stopped as a copy, or that waits because too few peers are running. \
      Delete the original first, and use its last state: without a quorum of other members, nothing \
      can fence the original or replace writes that the copy lacks.
      """
  )

  @OptionGroup var member: RepairOptions
  @OptionGroup var output: OutputOptions

  func run() throws {
    let format = try output.format()
    try member.open().confirmMove()
    Output.print(
      [Figure("data directory", "Data directory", "dataDir", .text(member.dataDir))],
      as: format,
      simple: "this directory takes its member's place at its next start"
    )
  }
}
